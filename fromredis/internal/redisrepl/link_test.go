package redisrepl

import (
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"
)

// TestBlankLines: a server that is at work sends lines without a word. They are not its answer.
func TestBlankLines(t *testing.T) {
	here, there := net.Pipe()
	defer here.Close()
	defer there.Close()
	go func() {
		if _, err := there.Read(make([]byte, 1024)); err == nil {
			_, _ = io.WriteString(there, "\n  \r\n+CONTINUE "+strings.Repeat("b", markBytes)+"\r\n")
		}
	}()
	l := &Link{conn: here, silence: time.Minute}
	l.Stream = NewStream(patient{l}, 0, 0)
	at, whole, err := l.Sync(Place{strings.Repeat("a", markBytes), 7}, 0)
	if want := (Place{strings.Repeat("b", markBytes), 7}); at != want || whole || err != nil {
		t.Errorf("the stream goes on at %v, %v, %v; want %v", at, whole, err, want)
	}
}

// TestUnreadableCopy: another copy helps after a lost connection, and not with a value of an unknown kind.
func TestUnreadableCopy(t *testing.T) {
	for text, want := range map[string]bool{"REDIS0011\x00\x01k\x05ab": false, "REDIS0011\x63\x01k\x00": true, "VALKEY099": true} {
		l := &Link{Stream: NewStream(strings.NewReader("$100\r\n"+text), 0, 0)}
		if _, err := l.Copy(Place{}, nil, nil); err == nil || errors.Is(err, ErrUnreadable) != want {
			t.Errorf("%q: %v; want unreadable: %t", text, err, want)
		}
	}
}
