package aio

import (
	"bytes"
	"errors"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

func newParked(t *testing.T) *Parked {
	t.Helper()
	p, err := NewParked()
	return opened(t, p, err)
}

// TestParked lets several goroutines write blocks, each with a Parked of its own. The blocks can be
// read when WriteSync returns, also if Poll notices the end first.
func TestParked(t *testing.T) {
	var all sync.WaitGroup
	for writer := range 4 {
		p := newParked(t)
		f := directFile(t)
		var done atomic.Bool
		all.Go(func() {
			for writer == 0 && !done.Load() {
				p.Poll()
				runtime.Gosched()
			}
		})
		all.Go(func() {
			defer done.Store(true)
			b := Aligned(3 * Block)
			for i := range 100 {
				part := b[:(1+i%3)*Block]
				for j := range part {
					part[j] = byte(i + j/100)
				}
				if err := p.WriteSync(f, part, int64(i%7)*Block); err != nil {
					t.Errorf("write %d: %v", i, err)
				}
				got, err := os.ReadFile(f.Name())
				if at := i % 7 * Block; err != nil || len(got) < at+len(part) || !bytes.Equal(got[at:at+len(part)], part) {
					t.Errorf("write %d: %d bytes, other than what was written, %v", i, len(got), err)
				}
			}
		})
	}
	all.Wait()
}

// TestParkedErrors: a value that is no file is refused before anything is written, and a failed
// write is an error.
func TestParkedErrors(t *testing.T) {
	p, b := newParked(t), Aligned(Block)
	if err := p.WriteSync("a name", b, 0); !errors.Is(err, ErrUnsupported) {
		t.Errorf("a name: %v", err)
	}
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	if err := p.WriteSync(r, b, 0); err == nil {
		t.Error("the end of a pipe that is for reading was written")
	}
	f := newFile(t)
	if err := p.WriteSync(f, b, 0); err != nil {
		t.Errorf("behind errors: %v", err)
	}
}
