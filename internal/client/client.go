// Package client sends commands to the client port of a node. Members of a group use it to query
// each other, and so do the command-line tools. It has no connection pool and no RESP3.
package client

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/resp"
)

// Limits on replies.
const (
	textMax  = 64 << 20    // bytes of one string
	listMax  = 1 << 16     // elements of one array
	depthMax = 8           // arrays inside arrays
	lineMax  = 1 << 20     // bytes of a line: a status, an error or a length
	replyMax = 2 * textMax // bytes of a whole reply in memory

	elementBytes = 64 // size of a Reply without its text

	preallocMax = 1 << 20 // bytes that are allocated for a string before any of it has arrived
)

// Remote is a running node.
type Remote struct {
	Address        string // host:port of its client port, or the path of its unix socket
	User, Password string
	TLS            *tls.Config // nil: plain
}

// Conn is a connection to a node. It is not safe for concurrent use.
type Conn struct {
	netConn        net.Conn
	in             *bufio.Reader
	errorPrefix    string // prefix for errors; "" for none
	replyBytesMax  int    // bytes per reply; 0 selects the default
	replyBytesLeft int    // bytes that the current reply may still use

	stringBytesMax int // bytes per string; 0 selects textMax
}

// Reply is a reply of a node. Text is set for all replies except arrays and null.
type Reply struct {
	Text   string
	List   []Reply
	Null   bool
	Failed bool // set for an error reply inside an array
}

// ErrReply is returned if the other side does not speak Redis' protocol, or if its reply exceeds a
// limit.
var ErrReply = errors.New("the reply is not in Redis' protocol")

// ErrLong is the ErrReply for a reply that exceeds the limit set by SetReplyLimit.
var ErrLong = fmt.Errorf("%w, or too long", ErrReply)

// Dial connects and authenticates. The timeout applies to each step.
func Dial(to Remote, timeout time.Duration) (*Conn, error) {
	var conn net.Conn
	var err error
	dialer := &net.Dialer{Timeout: timeout}
	switch {
	case strings.HasPrefix(to.Address, "/"):
		conn, err = dialer.Dial("unix", to.Address)
	case to.TLS != nil:
		conn, err = tls.DialWithDialer(dialer, "tcp", to.Address, to.TLS)
	default:
		conn, err = dialer.Dial("tcp", to.Address)
	}
	if err != nil {
		return nil, err
	}
	c := &Conn{netConn: conn, in: bufio.NewReaderSize(conn, 1<<20), errorPrefix: conn.RemoteAddr().String()}
	if to.Password != "" {
		args := []string{"AUTH", to.Password}
		if to.User != "" {
			args = []string{"AUTH", to.User, to.Password}
		}
		if _, err := c.Do(timeout, args...); err != nil {
			return nil, errors.Join(err, conn.Close())
		}
	}
	return c, nil
}

// Close closes the connection.
func (c *Conn) Close() error { return c.netConn.Close() }

// NewConn wraps an existing connection. Its errors do not name the node.
func NewConn(conn net.Conn) *Conn { return &Conn{netConn: conn, in: bufio.NewReaderSize(conn, 32<<10)} }

// SetReplyLimit sets the maximum size of a reply, and of a single string in it.
func (c *Conn) SetReplyLimit(bytes int) { c.replyBytesMax, c.stringBytesMax = bytes, bytes }

// ErrorReply is an error reply.
type ErrorReply string

func (r ErrorReply) Error() string { return string(r) }

// Refused reports whether err is an error reply. Any other error leaves the connection unusable.
func Refused(err error) bool {
	var r ErrorReply
	return errors.As(err, &r)
}

// Do sends a command and returns its reply. An error reply is returned as an error with the same
// text, prefixed with the node's address.
func (c *Conn) Do(timeout time.Duration, args ...string) (Reply, error) {
	if err := c.netConn.SetDeadline(time.Now().Add(timeout)); err != nil {
		return Reply{}, err
	}
	b := resp.AppendHeader(nil, '*', len(args))
	for _, a := range args {
		b = resp.BulkString(a).Append(b, resp.RESP2)
	}
	if _, err := c.netConn.Write(b); err != nil {
		return Reply{}, err
	}
	r, err := c.Receive()
	if err != nil && c.errorPrefix != "" {
		err = fmt.Errorf("%s: %w", c.errorPrefix, err)
	}
	return r, err
}

// ClearDeadline removes the timeout of the last Do.
func (c *Conn) ClearDeadline() error { return c.netConn.SetDeadline(time.Time{}) }

// Receive returns the next reply to commands that were written to the connection by other means
// than Do. An error reply is returned as an ErrorReply.
func (c *Conn) Receive() (Reply, error) {
	c.replyBytesLeft = cmp.Or(c.replyBytesMax, replyMax)
	r, err := c.read(0)
	if err == nil && r.Failed {
		return Reply{}, ErrorReply(r.Text)
	}
	return r, err
}

func (c *Conn) read(depth int) (Reply, error) {
	line, err := c.readLine()
	if err != nil {
		return Reply{}, err
	}
	line = strings.TrimSuffix(line, "\r\n")
	if line == "" || depth > depthMax {
		return Reply{}, ErrReply
	}
	switch line[0] {
	case '+', ':':
		return Reply{Text: line[1:]}, nil
	case '-':
		return Reply{Text: line[1:], Failed: true}, nil
	}
	n, err := strconv.Atoi(line[1:])
	switch {
	case err != nil:
		return Reply{}, ErrReply
	case n < 0:
		return Reply{Null: true}, nil
	case line[0] == '$' && n <= min(cmp.Or(c.stringBytesMax, textMax), c.replyBytesLeft):
		c.replyBytesLeft -= n
		return c.readText(n)
	case line[0] == '$' && c.stringBytesMax > 0:
		return Reply{}, ErrLong
	case line[0] != '*' || n > listMax:
		return Reply{}, ErrReply
	}
	var r Reply
	for range n {
		x, err := c.read(depth + 1)
		if err != nil {
			return Reply{}, err
		}
		r.List = append(r.List, x)
	}
	return r, nil
}

// readLine reads the first line of a value, and counts the value toward the reply limit.
func (c *Conn) readLine() (string, error) {
	var line strings.Builder
	for c.replyBytesLeft -= elementBytes; ; {
		piece, err := c.in.ReadSlice('\n')
		c.replyBytesLeft -= len(piece)
		if c.replyBytesLeft < 0 || line.Len()+len(piece) > lineMax {
			return "", ErrReply
		}
		line.Write(piece)
		if !errors.Is(err, bufio.ErrBufferFull) {
			return line.String(), err
		}
	}
}

// readText reads a string of n bytes. Memory for a long one is allocated as its bytes arrive,
// because the peer could announce any length.
func (c *Conn) readText(n int) (Reply, error) {
	if size := n + len("\r\n"); size <= c.in.Buffered() { // an answer to RAFT HELLO has hundreds of short strings
		buffered, _ := c.in.Peek(size)
		text := string(buffered[:n])
		_, err := c.in.Discard(size)
		return Reply{Text: text}, err
	}
	var b bytes.Buffer
	b.Grow(min(n, preallocMax) + bytes.MinRead)
	if _, err := io.CopyN(&b, c.in, int64(n+len("\r\n"))); err != nil {
		return Reply{}, err
	}
	return Reply{Text: string(b.Bytes()[:n])}, nil
}

// Pairs converts an array of alternating names and values to a map.
func (r Reply) Pairs() map[string]string {
	m := make(map[string]string, len(r.List)/2)
	for i := 0; i+1 < len(r.List); i += 2 {
		m[r.List[i].Text] = r.List[i+1].Text
	}
	return m
}

// LocalAddr returns the address of this end of the connection.
func (c *Conn) LocalAddr() string { return c.netConn.LocalAddr().String() }
