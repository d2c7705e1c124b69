package resp

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"unsafe"

	"github.com/redoubt-db/redoubt/resp/integer"
	"github.com/redoubt-db/redoubt/resp/words"
)

// This package has its own parser, because redcon.ReadNextCommand differs from Redis in ways that
// clients can observe. It rescans an incomplete request from its first byte on each call (quadratic
// for a large request that arrives in pieces), allocates for each word of an inline command, has no
// limits and no escapes, treats '$' at the start of a line as Tile38's protocol, rejects negative
// counts and line ends other than CR LF, accepts leading zeros, and panics on a negative bulk
// length.

// Limits of requests from clients that have not authenticated, as in Redis.
const (
	unauthenticatedArgsMax = 10
	unauthenticatedBulkMax = 16 * 1024
)

// argsRetainedMax limits the capacity of the argument list that a Reader reuses for the next
// request, so that a connection that once sent a million arguments does not keep their memory
// forever.
const argsRetainedMax = 1024

// bulkMin is the length of the shortest argument on the wire: "$0\r\n\r\n".
const bulkMin = 6

// lineEnd is the length of the line end of a header or a bulk string. Redis only looks for the CR
// and skips two bytes.
const lineEnd = 2

// Defaults of Limits, as in Redis, which has no directives for the first two.
const (
	inlineMax    = 64 << 10
	multibulkMax = 1<<31 - 1
	bulkMax      = 512 << 20
	queryMax     = 1 << 30
)

// Limits bound a request. All are inclusive, and zero means Redis' default.
type Limits struct {
	MaxBulk      int64 // bytes of one argument: proto-max-bulk-len
	MaxInline    int   // bytes of an inline command, or of a header line
	MaxMultibulk int   // arguments of one request
	Query        int64 // bytes of a whole request as sent: client-query-buffer-limit
}

func (l *Limits) bulk() int64    { return cmp.Or(l.MaxBulk, bulkMax) }
func (l *Limits) inline() int    { return cmp.Or(l.MaxInline, inlineMax) }
func (l *Limits) multibulk() int { return cmp.Or(l.MaxMultibulk, multibulkMax) }
func (l *Limits) query() int64   { return cmp.Or(l.Query, queryMax) }

// A ProtocolError is sent as an error reply, and then the connection is closed.
type ProtocolError string

func (e ProtocolError) Error() string { return string(e) }

// Errors of requests that cannot be read any further.
const (
	errInlineLong   ProtocolError = "ERR Protocol error: too big inline request"
	errQuotes       ProtocolError = "ERR Protocol error: unbalanced quotes in request"
	errCountLong    ProtocolError = "ERR Protocol error: too big mbulk count string"
	errCount        ProtocolError = "ERR Protocol error: invalid multibulk length"
	errCountNoAuth  ProtocolError = "ERR Protocol error: unauthenticated multibulk length"
	errLengthLong   ProtocolError = "ERR Protocol error: too big bulk count string"
	errLength       ProtocolError = "ERR Protocol error: invalid bulk length"
	errLengthNoAuth ProtocolError = "ERR Protocol error: unauthenticated bulk length"
)

// ErrQuery reports a request that exceeds Limits.Query. As in Redis, the connection is closed
// without a reply.
var ErrQuery = errors.New("resp: request exceeds client-query-buffer-limit")

// Reader parses requests. There is one per connection. Between calls it remembers its progress in
// an incomplete request, as offsets rather than slices, since the bytes may move when more arrive:
//
//	"*2\r\n$3\r\nGET\r\n$100\r\nab"  gives  parsedOffset 19 (after "$100\r\n"), argsLeft 1, bulkLen 100
//
// So each byte is checked once, however many pieces the request arrives in. The argument list is
// built when all arguments have arrived. The zero Reader is ready to use.
type Reader struct {
	parsedOffset    int  // offset after the last header or argument that was read
	firstArgOffset  int  // offset of the first argument's header
	argCount        int  // arguments of the request
	argsLeft        int  // 0 before the count has been read
	bulkLen         int  // length of the argument being read, if inBulk
	inBulk          bool // an argument's "$n\r\n" has been read
	scannedBytes    int  // bytes after parsedOffset that are known to contain no line end
	requestBytesMin int
	args            [][]byte
}

// Next parses the first request in buf. It returns the arguments and the request's length n. If n
// is 0 and there is no error, the request is incomplete, and the next call must be given the same
// bytes and more. An empty line, or a count of zero or less, is consumed and gives no arguments.
//
// The arguments alias buf, except in an inline command with quotes. The slice that holds them
// belongs to the Reader and is valid until the next call of Next; with more than 1,024 arguments it
// belongs to the caller. Calling Next again with the bytes just consumed gives the same request. An
// error is a ProtocolError or ErrQuery, after which neither the Reader nor the connection can be
// used.
func (r *Reader) Next(buf []byte, lim *Limits, authenticated bool) (args [][]byte, n int, err error) {
	if len(buf) == 0 {
		r.requestBytesMin = 1
		return nil, 0, nil
	}
	if buf[0] == '*' {
		args, n, err = r.multibulk(buf, lim, authenticated)
	} else {
		args, n, err = r.inline(buf, lim)
	}
	if err == nil && n == 0 && int64(r.requestBytesMin) > lim.query() || int64(n) > lim.query() {
		return nil, 0, ErrQuery
	}
	return args, n, err
}

// Want returns the minimum length of an incomplete request, counted from its first byte. There is
// no point in calling Next with fewer bytes. The value is valid after Next has found the request
// incomplete.
func (r *Reader) Want() int { return r.requestBytesMin }

// Room returns how many bytes the Reader has allocated for its argument list, excluding the buffer
// that the arguments alias.
func (r *Reader) Room() int {
	return cap(r.args) * int(unsafe.Sizeof([]byte{}))
}

// Reset discards an incomplete request and frees the argument list.
func (r *Reader) Reset() { *r = Reader{} }

func (r *Reader) multibulk(buf []byte, lim *Limits, authenticated bool) ([][]byte, int, error) {
	if r.parsedOffset == 0 && r.scannedBytes == 0 {
		if n := r.parseSmall(buf, lim); n > 0 {
			r.parsedOffset = n
			args := r.args
			return args, r.finish(), nil
		}
		r.args = r.args[:0]
	}
	if r.argsLeft == 0 {
		count, ok, err := r.count(buf, lim, authenticated)
		if !ok || err != nil {
			return nil, 0, err
		}
		if count <= 0 {
			return nil, r.finish(), nil
		}
		r.argsLeft = count
		r.argCount = count
		r.firstArgOffset = r.parsedOffset
	}
	for r.argsLeft > 0 {
		if !r.inBulk {
			if ok, err := r.length(buf, lim, authenticated); !ok || err != nil {
				return nil, 0, err
			}
		}
		end := r.parsedOffset + r.bulkLen
		if len(buf) < end+lineEnd {
			r.requestBytesMin = end + lineEnd + (r.argsLeft-1)*bulkMin
			return nil, 0, nil
		}
		r.parsedOffset, r.inBulk = end+lineEnd, false
		r.argsLeft--
		r.touchArgs()
	}
	r.args = slices.Grow(r.args[:0], r.argCount)
	for at := r.firstArgOffset; at < r.parsedOffset; {
		n := 0
		for at++; buf[at] != '\r'; at++ {
			n = n*10 + int(buf[at]-'0')
		}
		at += lineEnd
		r.args = append(r.args, buf[at:at+n:at+n])
		at += n + lineEnd
	}
	args := r.args
	return args, r.finish(), nil
}

// A long argument list is allocated when 1/preallocateDivisor of the arguments have arrived.
// Otherwise a client could use up memory just by sending a count.
const preallocateDivisor = 4

// touchArgs writes to a long argument list while the arguments arrive. The first write to a page is
// slow, and an event loop must not do thousands of them at once.
func (r *Reader) touchArgs() {
	received := r.argCount - r.argsLeft
	if r.argCount <= argsRetainedMax || received*preallocateDivisor < r.argCount {
		return
	}
	if cap(r.args) < r.argCount {
		r.args = make([][]byte, 0, r.argCount)
	}
	for range min(2, r.argCount-len(r.args)) {
		r.args = append(r.args, nil)
	}
}

// parseSmall is the fast path for the common case: a small, complete and well-formed request. It
// takes less than half the time of the general path. It returns the length of the request, or 0 if
// the request needs the general path; the contents of args are undefined in that case.
func (r *Reader) parseSmall(buf []byte, lim *Limits) int {
	count, i := shortCount(buf, 1)
	if count < 1 || count > min(unauthenticatedArgsMax, lim.multibulk()) {
		return 0
	}
	longest := int(min(unauthenticatedBulkMax, lim.bulk()))
	for range count {
		if i >= len(buf) || buf[i] != '$' {
			return 0
		}
		n, from := shortCount(buf, i+1)
		if n < 0 || n > longest || from+n+lineEnd > len(buf) {
			return 0
		}
		r.args = append(r.args, buf[from:from+n:from+n])
		i = from + n + lineEnd
	}
	return i
}

// shortCount parses the digits at i and the line end after them. It returns -1 if there is anything
// else, or more than five digits.
func shortCount(buf []byte, i int) (n, next int) {
	const digitsMax = 5
	start := i
	for ; i < len(buf) && i <= start+digitsMax; i++ {
		c := buf[i]
		if c == '\r' {
			if i == start || buf[start] == '0' && i > start+1 {
				return -1, 0
			}
			return n, i + lineEnd
		}
		if c < '0' || c > '9' {
			return -1, 0
		}
		n = n*10 + int(c-'0')
	}
	return -1, 0
}

// count reads the line "*n".
func (r *Reader) count(buf []byte, lim *Limits, authenticated bool) (count int, ok bool, err error) {
	line, ok, err := r.line(buf, lim, errCountLong)
	if !ok || err != nil {
		return 0, false, err
	}
	n, ok := integer.Parse(line[1:])
	switch {
	case !ok || n > int64(lim.multibulk()):
		return 0, false, errCount
	case n > unauthenticatedArgsMax && !authenticated:
		return 0, false, errCountNoAuth
	}
	return int(n), true, nil
}

// length reads the line "$n".
func (r *Reader) length(buf []byte, lim *Limits, authenticated bool) (ok bool, err error) {
	start := r.parsedOffset
	line, ok, err := r.line(buf, lim, errLengthLong)
	if !ok || err != nil {
		r.requestBytesMin = max(r.requestBytesMin, start+r.argsLeft*bulkMin)
		return false, err
	}
	if len(line) == 0 || line[0] != '$' {
		return false, ProtocolError("ERR Protocol error: expected '$', got '" + string(buf[start:start+1]) + "'")
	}
	n, ok := integer.Parse(line[1:])
	switch {
	case !ok || n < 0 || n > lim.bulk():
		return false, errLength
	case n > unauthenticatedBulkMax && !authenticated:
		return false, errLengthNoAuth
	}
	r.bulkLen, r.inBulk = int(n), true
	return true, nil
}

// line returns the header line at parsedOffset without its line end; ok is false if the line is
// incomplete. It returns errTooLong for a line that exceeds the limit. Redis looks for the end with
// strchr, which stops at a NUL. So here too, a line with a NUL stays incomplete until it exceeds
// the limit.
func (r *Reader) line(buf []byte, lim *Limits, errTooLong error) (line []byte, ok bool, err error) {
	rest := buf[r.parsedOffset:min(len(buf), r.parsedOffset+lim.inline()+1)]
	i := r.scannedBytes
	for i < len(rest) && rest[i] != '\r' && rest[i] != 0 {
		i++
	}
	r.scannedBytes = i
	switch {
	case i < len(rest) && rest[i] == '\r':
		r.requestBytesMin = r.parsedOffset + i + lineEnd
		if r.requestBytesMin > len(buf) {
			return nil, false, nil
		}
		r.parsedOffset, r.scannedBytes = r.requestBytesMin, 0
		return rest[:i], true, nil
	case len(rest) > lim.inline():
		return nil, false, errTooLong
	}
	r.requestBytesMin = len(buf) + 1
	return nil, false, nil
}

// finish resets the Reader for the next request, and returns the length of the current one.
func (r *Reader) finish() int {
	n := r.parsedOffset
	r.parsedOffset = 0
	r.argsLeft = 0
	r.scannedBytes = 0
	r.requestBytesMin = 0
	if cap(r.args) > argsRetainedMax {
		r.args = nil
	}
	r.args = r.args[:0]
	return n
}

// inline reads a command typed as a line. A NUL hides the line end, as in a header line.
func (r *Reader) inline(buf []byte, lim *Limits) ([][]byte, int, error) {
	rest := buf[:min(len(buf), lim.inline()+1)]
	end := bytes.IndexByte(rest[r.scannedBytes:], '\n')
	if end >= 0 {
		end += r.scannedBytes
	}
	if end < 0 || bytes.IndexByte(rest[:end], 0) >= 0 {
		if len(buf) > lim.inline() {
			return nil, 0, errInlineLong
		}
		if end < 0 {
			r.scannedBytes = len(rest)
		}
		r.requestBytesMin = len(buf) + 1
		return nil, 0, nil
	}
	r.parsedOffset = end + 1
	line := rest[:end]
	if end > 0 && line[end-1] == '\r' {
		line = line[:end-1]
	}
	if bytes.ContainsAny(line, `"'`) {
		line = bytes.Clone(line) // splitting overwrites the line, and Next may be called again with the same bytes
	}
	args, ok := words.Append(r.args, line)
	if !ok {
		return nil, 0, errQuotes
	}
	r.args = args
	return args, r.finish(), nil
}
