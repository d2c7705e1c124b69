package logfile

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// pipe is a log whose reader takes nothing until it is told to.
type pipe struct {
	read chan struct{} // closed: it reads on
	text strings.Builder
}

func (p *pipe) Write(b []byte) (int, error) {
	<-p.read
	return p.text.Write(b)
}

// TestQueue writes more lines than there is room for while nobody reads the log.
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
	kept := strings.Count(text, "\n") - 2 // and the two lines at the end
	var want strings.Builder
	for i := range kept {
		want.WriteString(line(i))
	}
	fmt.Fprintf(&want, "%d dropped\nthe next\n", all-kept)
	if text != want.String() {
		t.Errorf("of %d lines %d were written, and then %q", all, kept, text[max(0, len(text)-40):])
	}
	if least := queueMax / 1024; kept < least || kept > 2*least {
		t.Errorf("%d lines were kept, want %d to %d", kept, least, 2*least)
	}
	q.Drain(0) // with nothing to write it returns at once
}

// TestEnd: what other goroutines log when the process cannot go on does not hide the reason.
func TestEnd(t *testing.T) {
	p := &pipe{read: make(chan struct{})}
	close(p.read)
	q := NewQueue(p, nil)
	fmt.Fprintln(q, "a line")
	q.End([]byte("the reason\n"), time.Minute)
	fmt.Fprintln(q, "another line")
	q.End([]byte("another reason\n"), time.Minute)
	if got := p.text.String(); got != "a line\nthe reason\n" {
		t.Errorf("the log is %q", got)
	}
}
