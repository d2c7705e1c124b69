package logfile

import (
	"fmt"
	"strings"
	"testing"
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
func TestQueue(t *testing.T) {
	p := &pipe{read: make(chan struct{})}
	q := NewQueue(p, func(lines int) []byte { return fmt.Appendf(nil, "%d dropped\n", lines) })
	line := func(i int) string { return fmt.Sprintf("%01023d\n", i) }
	const all = 3 * queueMax / 1024
	for i := range all {
		if n, err := q.Write([]byte(line(i))); n != 1024 || err != nil {
			t.Fatalf("line %d: %d, %v", i, n, err)
		}
	}
	q.Drain(time.Millisecond) // returns, though nothing was written
	close(p.read)
	q.Drain(time.Minute)
	fmt.Fprintln(q, "the next")
	q.Drain(time.Minute)
	text := p.text.String()
	retained := strings.Count(text, "\n") - 2 // and the two lines at the end
	var want strings.Builder
	for i := range retained {
		want.WriteString(line(i))
	}
	fmt.Fprintf(&want, "%d dropped\nthe next\n", all-retained)
	if text != want.String() {
		t.Errorf("of %d lines %d were written, and then %q", all, retained, text[max(0, len(text)-40):])
	}
	if lowest := queueMax / 1024; retained < lowest || retained > 2*lowest {
		t.Errorf("%d lines were kept, want %d to %d", retained, lowest, 2*lowest)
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
