package redisrepl

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/fromredis/redisdir"
	"github.com/redoubt-db/redoubt/resp"
)

// Limits of a link.
const (
	bufferBytes  = 1 << 20
	dialTimeout  = 10 * time.Second
	writeTimeout = 10 * time.Second // for a few bytes
	markBytes    = 40               // length of the marker that ends an RDB transfer of unknown size
	replyLineMax = 1024             // longer reply lines are truncated
)

// valkeyVersion is the version that the replica reports to Valkey, which chooses the RDB format by
// it. Only the format of 9.0 contains the deadlines of fields.
const valkeyVersion = "9.0.0"

// ErrUnreadable means that the RDB file arrived but contains something that cannot be read here.
var ErrUnreadable = errors.New("the copy cannot be read")

// ErrRedoubt means that the source is a Redoubt node, which uses a different protocol.
var ErrRedoubt = errors.New("the server is a node of Redoubt")

// Source is a server to replicate from.
type Source struct {
	Address         string // host:port
	User, Password  string
	TLS             *tls.Config   // nil: plain
	AnnouncedPort   int           // the replica's client port, for the source's INFO
	IdleTimeout     time.Duration // idle time after which the link counts as dead
	CommandBytesMax int64         // memory limit for a command, a transaction or a string; more is redisdir.ErrLarge
	CommandRenames  redisdir.CommandRenames
}

// Position is a position in the replication stream of a server.
type Position struct {
	ReplID string // 40 characters; empty means no position
	Offset uint64 // bytes of the stream up to the position
}

// Link is a connection to the replication source. One goroutine reads from it; any goroutine may
// write.
type Link struct {
	*Stream
	conn    net.Conn
	timeout time.Duration

	// OnKeepAlive, if set, is called for each empty line that the server sends in place of a reply.
	OnKeepAlive func()

	writeMu sync.Mutex
}

// ErrRefused is the error reply of a server that refuses replication.
type ErrRefused string

func (e ErrRefused) Error() string { return "the server answers: " + string(e) }

// Dial connects, authenticates and announces itself as a replica. Canceling ctx aborts Dial and all
// later operations on the link.
func Dial(ctx context.Context, from Source) (*Link, error) {
	conn, err := from.Connect(ctx)
	if err != nil {
		return nil, err
	}
	l := &Link{conn: conn, timeout: from.IdleTimeout}
	l.Stream = NewStream(deadlineReader{l}, 0, 0)
	l.commandBytesMax, l.commandRenames = from.CommandBytesMax, from.CommandRenames
	context.AfterFunc(ctx, l.Close)
	if err := l.handshake(from); err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

// Connect opens a connection without sending anything.
func (s *Source) Connect(ctx context.Context) (net.Conn, error) {
	dialer := &net.Dialer{Timeout: dialTimeout}
	if s.TLS != nil {
		return (&tls.Dialer{NetDialer: dialer, Config: s.TLS}).DialContext(ctx, "tcp", s.Address)
	}
	return dialer.DialContext(ctx, "tcp", s.Address)
}

// Login returns the command that logs in, or nil if none is needed.
func (s *Source) Login() []string {
	switch {
	case s.Password == "":
		return nil
	case s.User == "":
		return []string{"AUTH", s.Password}
	}
	return []string{"AUTH", s.User, s.Password}
}

// deadlineReader fails a read when nothing arrives within the link's timeout.
type deadlineReader struct{ *Link }

func (r deadlineReader) Read(b []byte) (int, error) {
	if err := r.conn.SetReadDeadline(time.Now().Add(r.timeout)); err != nil {
		return 0, err
	}
	return r.conn.Read(b)
}

// Close closes the link.
func (l *Link) Close() { l.conn.Close() }

func (l *Link) handshake(from Source) error {
	// A server that requires a password may reject even this command.
	if answer, err := l.roundTrip("PING"); err != nil && !strings.HasPrefix(answer, "-NOAUTH") && !strings.HasPrefix(answer, "-NOPERM") {
		return err
	}
	if args := from.Login(); args != nil {
		if _, err := l.roundTrip(args...); err != nil {
			return err
		}
	}
	if answer, err := l.roundTrip("REPLCONF", "listening-port", strconv.Itoa(from.AnnouncedPort)); err != nil {
		if strings.Contains(answer, "nodes of Redoubt") { // every version refuses Redis replicas with this text
			return ErrRedoubt
		}
		return err
	}
	if _, err := l.roundTrip("REPLCONF", "capa", "eof", "capa", "psync2"); err != nil {
		return err
	}
	_, err := l.roundTrip("REPLCONF", "version", valkeyVersion)
	if errors.As(err, new(ErrRefused)) { // Redis does not know the option
		return nil
	}
	return err
}

// roundTrip sends a command and returns the reply line. For an error reply it also returns an
// ErrRefused.
func (l *Link) roundTrip(args ...string) (string, error) {
	if err := l.write(args...); err != nil {
		return "", err
	}
	return l.readReply()
}

func (l *Link) write(args ...string) error {
	b := resp.AppendHeader(nil, '*', len(args))
	for _, a := range args {
		b = resp.BulkString(a).Append(b, resp.RESP2)
	}
	return l.send(b)
}

func (l *Link) send(b []byte) error {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	if err := l.conn.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return err
	}
	_, err := l.conn.Write(b)
	return err
}

// readReply reads a line. It skips empty lines, which a busy server sends as keepalives.
func (l *Link) readReply() (string, error) {
	for {
		line, err := l.in.ReadSlice('\n') // the buffer bounds it
		if err != nil {
			return "", err
		}
		text := strings.TrimSpace(string(line[:min(len(line), replyLineMax)]))
		if strings.HasPrefix(text, "-") {
			return text, ErrRefused(text[1:])
		}
		if text != "" {
			return text, nil
		}
		if l.OnKeepAlive != nil {
			l.OnKeepAlive()
		}
	}
}

// Sync requests the stream after a position. It returns the position where the stream continues,
// which may have a different replication ID. If the server no longer has that part of the stream,
// or if from is empty, needsFullSync is true. The caller must then call ReadFullSync, after which
// the stream continues.
func (l *Link) Sync(from Position, db uint32) (at Position, needsFullSync bool, err error) {
	history, next := "?", "-1"
	if from.ReplID != "" {
		history, next = from.ReplID, strconv.FormatUint(from.Offset+1, 10)
	}
	answer, err := l.roundTrip("PSYNC", history, next)
	if err != nil {
		return at, false, err
	}
	words := strings.Fields(answer)
	switch {
	case words[0] == "+CONTINUE" && from.ReplID != "" && (len(words) == 1 || len(words[1]) == markBytes):
		if len(words) > 1 {
			from.ReplID = words[1]
		}
		l.setOffset(from.Offset, db)
		return from, false, nil
	case words[0] == "+FULLRESYNC" && len(words) == 3:
		offset, err := strconv.ParseUint(words[2], 10, 63)
		if err == nil && len(words[1]) == markBytes {
			return Position{words[1], offset}, true, nil
		}
	}
	return at, false, fmt.Errorf("%w: %.100q answers PSYNC", errStream, answer)
}

// ReadFullSync reads the RDB file that a server sends after Sync: see redisdir.ReadDump. It returns
// when the file is complete. The stream then begins at the position at.
func (l *Link) ReadFullSync(at Position, progress func(redisdir.Report), emit func(redisdir.Command) error) (redisdir.Report, error) {
	head, err := l.readReply()
	if err != nil {
		return redisdir.Report{}, err
	}
	size, mark := uint64(0), ""
	if after, ok := strings.CutPrefix(head, "$EOF:"); ok && len(after) == markBytes {
		mark = after
	} else if size, err = strconv.ParseUint(strings.TrimPrefix(head, "$"), 10, 63); err != nil || head[0] != '$' {
		return redisdir.Report{}, fmt.Errorf("%w: %.100q precedes the copy", errStream, head)
	}
	begins := l.bytesConsumed()
	report, err := redisdir.ReadDump(l.in, l.commandBytesMax, progress, emit)
	if redisdir.Unreadable(err) && !l.byteCounter.failed {
		err = fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	if err != nil {
		return report, fmt.Errorf("at byte %d of the copy: %w", l.bytesConsumed()-begins, err)
	}
	if mark == "" && l.bytesConsumed()-begins != size {
		return report, fmt.Errorf("%w: the copy has %d bytes, and was to have %d", errStream, l.bytesConsumed()-begins, size)
	}
	if mark != "" {
		end := make([]byte, markBytes)
		if _, err := io.ReadFull(l.in, end); err != nil {
			return report, err
		}
		if string(end) != mark {
			return report, fmt.Errorf("%w: the copy does not end where it should", errStream)
		}
	}
	l.setOffset(at.Offset, uint32(report.SelectedDB))
	return report, nil
}

// KeepAlive tells the server that the RDB file is still being read.
func (l *Link) KeepAlive() error { return l.send([]byte("\n")) }

// Acknowledge reports to the server the offset up to which its data is durable here.
func (l *Link) Acknowledge(offset uint64) error {
	return l.write("REPLCONF", "ACK", strconv.FormatUint(offset, 10))
}
