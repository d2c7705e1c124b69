package logfile

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// pipe is an output that blocks until read is closed.
type pipe struct {
	read chan struct{} // closed to unblock Write
	text strings.Builder
}

func (p *pipe) Write(b []byte) (int, error) {
	<-p.read
	return p.text.Write(b)
}

// TestQueue overfills the queue while the output is blocked.
func TestQueue(t *testing.T) { synctest.Test(t, testQueue) }

func testQueue(t *testing.T) {
	p := &pipe{read: make(chan struct{})}
	q := NewQueue(p, func(lines int) []byte { return fmt.Appendf(nil, "%d dropped\n", lines) })
	defer close(q.wake) // ends its goroutine
	line := func(i int) string { return fmt.Sprintf("%01023d\n", i) }
	const all = 3 * queueMax / 1024
	for i := range all {
		if n, err := q.Write([]byte(line(i))); n != 1024 || err != nil {
			t.Fatalf("line %d: %d, %v", i, n, err)
		}
		synctest.Wait() // the first line reaches the output before the others arrive
	}
	q.Drain(time.Millisecond) // returns, though nothing was written
	close(p.read)
	q.Drain(time.Minute)
	fmt.Fprintln(q, "the next")
	q.Drain(time.Minute)
	text := p.text.String()
	const retained = 1 + queueMax/1024
	var want strings.Builder
	for i := range retained {
		want.WriteString(line(i))
	}
	fmt.Fprintf(&want, "%d dropped\nthe next\n", all-retained)
	if text != want.String() {
		t.Errorf("got %d lines, want %d; the log ends with %q", strings.Count(text, "\n"), retained+2, text[max(0, len(text)-40):])
	}
	q.Drain(0) // with nothing to write it returns at once
}

// TestCloseWith: lines that other goroutines log after a fatal error do not hide its reason.
func TestCloseWith(t *testing.T) {
	p := &pipe{read: make(chan struct{})}
	close(p.read)
	q := NewQueue(p, nil)
	fmt.Fprintln(q, "a line")
	q.CloseWith([]byte("the reason\n"), time.Minute)
	fmt.Fprintln(q, "another line")
	q.CloseWith([]byte("another reason\n"), time.Minute)
	if got := p.text.String(); got != "a line\nthe reason\n" {
		t.Errorf("the log is %q", got)
	}
}
