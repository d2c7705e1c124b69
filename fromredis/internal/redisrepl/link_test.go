package redisrepl

import (
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/redistest"
)

// TestBlankLines: a busy server sends empty lines, which are not its reply.
func TestBlankLines(t *testing.T) {
	here, there := net.Pipe()
	defer here.Close()
	defer there.Close()
	go func() {
		if _, err := there.Read(make([]byte, 1024)); err == nil {
			_, _ = io.WriteString(there, "\n  \r\n+CONTINUE "+strings.Repeat("b", markBytes)+"\r\n")
		}
	}()
	l := &Link{conn: here, timeout: time.Minute}
	l.Stream = NewStream(deadlineReader{l}, 0, 0)
	at, whole, err := l.Sync(Position{strings.Repeat("a", markBytes), 7}, 0)
	if want := (Position{strings.Repeat("b", markBytes), 7}); at != want || whole || err != nil {
		t.Errorf("the stream goes on at %v, %v, %v; want %v", at, whole, err, want)
	}
}

// TestUnreadableCopy: another full sync helps after a lost connection, but not after a value of an
// unknown type.
func TestUnreadableCopy(t *testing.T) {
	for text, want := range map[string]bool{"REDIS0011\x00\x01k\x05ab": false, "REDIS0011\x63\x01k\x00": true,
		"VALKEY099\x63\x01k\x00": true} {
		l := &Link{Stream: NewStream(strings.NewReader("$100\r\n"+text), 0, 0)}
		if _, err := l.ReadFullSync(Position{}, nil, nil); err == nil || errors.Is(err, ErrUnreadable) != want {
			t.Errorf("%q: %v; want unreadable: %t", text, err, want)
		}
	}
}

func TestCopyEndsWhereItShould(t *testing.T) {
	const file = "REDIS0004\xff"
	mark, other := strings.Repeat("m", markBytes), strings.Repeat("o", markBytes)
	for text, want := range map[string]error{
		"$10\r\n" + file: nil, "$11\r\n" + file: errStream, "$EOF:" + mark + "\r\n" + file + mark: nil, "$EOF:" + mark + "\r\n" + file +
			other: errStream,
	} {
		l := &Link{Stream: NewStream(strings.NewReader(text), 0, 0)}
		if _, err := l.ReadFullSync(Position{}, nil, nil); !errors.Is(err, want) {
			t.Errorf("%q: %v, want %v", text, err, want)
		}
	}
}

// TestIntroduction: Valkey needs the version, and Redis refuses it.
func TestIntroduction(t *testing.T) {
	here, there := net.Pipe()
	said := make(chan []byte)
	go func() {
		b, _ := io.ReadAll(there)
		said <- b
	}()
	l := &Link{conn: here, Stream: NewStream(strings.NewReader("-NOAUTH\r\n+OK\r\n+OK\r\n+OK\r\n-ERR Unrecognized REPLCONF option\r\n"), 0,
		0)}
	err := l.handshake(Source{User: "u", Password: "p", AnnouncedPort: 7})
	l.Close()
	want := redistest.Commands("PING", "AUTH u p", "REPLCONF listening-port 7", "REPLCONF capa eof capa psync2", "REPLCONF version 9.0.0")
	if got := string(<-said); err != nil || got != want {
		t.Errorf("%q, %v; want %q", got, err, want)
	}
}
