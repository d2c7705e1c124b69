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
	bufferBytes = 1 << 20
	dialMax     = 10 * time.Second
	writeMax    = 10 * time.Second // for a few bytes
	markBytes   = 40               // that end a copy of unknown length
	answerMax   = 1024             // bytes of an answer that are kept
)

// valkeyVersion is what the follower says of itself to Valkey, which picks the format of the copy by it. Only that of 9.0 holds deadlines of fields.
const valkeyVersion = "9.0.0"

// ErrUnreadable: the copy has arrived, and holds something that cannot be read here.
var ErrUnreadable = errors.New("the copy cannot be read")

// ErrRedoubt means that the server is a node of Redoubt, which is followed in another way.
var ErrRedoubt = errors.New("the server is a node of Redoubt")

// Source is a server to follow.
type Source struct {
	Address        string // host:port
	User, Password string
	TLS            *tls.Config   // nil: plain
	Port           int           // at which the follower serves clients, for the server's INFO
	Silence        time.Duration // after which the link counts as dead
	Most           int64         // bytes that a command, a transaction or a string may take in memory; more is redisdir.ErrLarge
	Renames        redisdir.Renames
}

// Place is a position in the replication stream of a server.
type Place struct {
	History string // the replication ID, 40 letters; empty means no place
	Offset  uint64 // bytes of the stream up to the place
}

// Link is a connection to the server that is followed. One goroutine reads it; any may write.
type Link struct {
	*Stream
	conn    net.Conn
	silence time.Duration

	writing sync.Mutex
}

// ErrRefused is the answer of a server that does not let itself be followed.
type ErrRefused string

func (e ErrRefused) Error() string { return "the server answers: " + string(e) }

// Dial connects, authenticates and introduces itself as a replica. It gives up when ctx ends; so does everything that waits for the link.
func Dial(ctx context.Context, from Source) (*Link, error) {
	conn, err := from.Connect(ctx)
	if err != nil {
		return nil, err
	}
	l := &Link{conn: conn, silence: from.Silence}
	l.Stream = NewStream(patient{l}, 0, 0)
	l.most, l.renames = from.Most, from.Renames
	context.AfterFunc(ctx, l.Close)
	if err := l.introduce(from); err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

// Connect opens a connection, and says nothing on it.
func (s *Source) Connect(ctx context.Context) (net.Conn, error) {
	dialer := &net.Dialer{Timeout: dialMax}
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

// patient gives up a read when nothing came for too long.
type patient struct{ *Link }

func (p patient) Read(b []byte) (int, error) {
	if err := p.conn.SetReadDeadline(time.Now().Add(p.silence)); err != nil {
		return 0, err
	}
	return p.conn.Read(b)
}

// Close ends the link.
func (l *Link) Close() { l.conn.Close() }

func (l *Link) introduce(from Source) error {
	// A server that wants a password may say so already here.
	if answer, err := l.ask("PING"); err != nil && !strings.HasPrefix(answer, "-NOAUTH") && !strings.HasPrefix(answer, "-NOPERM") {
		return err
	}
	if args := from.Login(); args != nil {
		if _, err := l.ask(args...); err != nil {
			return err
		}
	}
	if answer, err := l.ask("REPLCONF", "listening-port", strconv.Itoa(from.Port)); err != nil {
		if strings.Contains(answer, "nodes of Redoubt") { // every version refuses replicas of Redis with these words
			return ErrRedoubt
		}
		return err
	}
	if _, err := l.ask("REPLCONF", "capa", "eof", "capa", "psync2"); err != nil {
		return err
	}
	_, err := l.ask("REPLCONF", "version", valkeyVersion)
	if errors.As(err, new(ErrRefused)) { // Redis does not know the option
		return nil
	}
	return err
}

// ask sends a command and returns the line that answers it. An error reply is an ErrRefused as well.
func (l *Link) ask(args ...string) (string, error) {
	if err := l.write(args...); err != nil {
		return "", err
	}
	return l.answer()
}

func (l *Link) write(args ...string) error {
	b := resp.AppendHeader(nil, '*', len(args))
	for _, a := range args {
		b = resp.BulkString(a).Append(b, resp.RESP2)
	}
	return l.send(b)
}

func (l *Link) send(b []byte) error {
	l.writing.Lock()
	defer l.writing.Unlock()
	if err := l.conn.SetWriteDeadline(time.Now().Add(writeMax)); err != nil {
		return err
	}
	_, err := l.conn.Write(b)
	return err
}

// answer reads a line. Empty ones are signs of life of a server that is at work.
func (l *Link) answer() (string, error) {
	for {
		line, err := l.in.ReadSlice('\n') // the buffer bounds it
		if err != nil {
			return "", err
		}
		text := strings.TrimSpace(string(line[:min(len(line), answerMax)]))
		if strings.HasPrefix(text, "-") {
			return text, ErrRefused(text[1:])
		}
		if text != "" {
			return text, nil
		}
	}
}

// Sync asks for the stream behind a place. It returns the place where the stream goes on, which may have another replication ID. If the server no
// longer has that part of the stream, or if from is no place, whole is true. Then Copy has to follow, and the stream goes on behind the copy.
func (l *Link) Sync(from Place, db uint32) (at Place, whole bool, err error) {
	history, next := "?", "-1"
	if from.History != "" {
		history, next = from.History, strconv.FormatUint(from.Offset+1, 10)
	}
	answer, err := l.ask("PSYNC", history, next)
	if err != nil {
		return at, false, err
	}
	words := strings.Fields(answer)
	switch {
	case words[0] == "+CONTINUE" && from.History != "" && (len(words) == 1 || len(words[1]) == markBytes):
		if len(words) > 1 {
			from.History = words[1]
		}
		l.at(from.Offset, db)
		return from, false, nil
	case words[0] == "+FULLRESYNC" && len(words) == 3:
		offset, err := strconv.ParseUint(words[2], 10, 63)
		if err == nil && len(words[1]) == markBytes {
			return Place{words[1], offset}, true, nil
		}
	}
	return at, false, fmt.Errorf("%w: %.100q answers PSYNC", errStream, answer)
}

// Copy reads the copy of all data that a server sends after Sync: see redisdir.ReadDump. It returns when it is whole, and the stream begins at that place.
func (l *Link) Copy(at Place, progress func(redisdir.Report), emit func(redisdir.Command) error) (redisdir.Report, error) {
	head, err := l.answer()
	if err != nil {
		return redisdir.Report{}, err
	}
	size, mark := uint64(0), ""
	if after, ok := strings.CutPrefix(head, "$EOF:"); ok && len(after) == markBytes {
		mark = after
	} else if size, err = strconv.ParseUint(strings.TrimPrefix(head, "$"), 10, 63); err != nil || head[0] != '$' {
		return redisdir.Report{}, fmt.Errorf("%w: %.100q is in front of the copy", errStream, head)
	}
	begins := l.read()
	report, err := redisdir.ReadDump(l.in, l.most, progress, emit)
	if redisdir.Unreadable(err) && !l.from.failed {
		err = fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	if err != nil {
		return report, fmt.Errorf("at byte %d of the copy: %w", l.read()-begins, err)
	}
	if mark == "" && l.read()-begins != size {
		return report, fmt.Errorf("%w: the copy has %d bytes, and was to have %d", errStream, l.read()-begins, size)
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
	l.at(at.Offset, uint32(report.Selected))
	return report, nil
}

// Alive tells the server that the copy is still being read.
func (l *Link) Alive() error { return l.send([]byte("\n")) }

// Acknowledge tells the server up to which place its data are safe here.
func (l *Link) Acknowledge(place uint64) error {
	return l.write("REPLCONF", "ACK", strconv.FormatUint(place, 10))
}
