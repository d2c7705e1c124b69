package sm

import (
	"errors"
	"io"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
)

type panickingWriter func()

func (w panickingWriter) Write(b []byte) (int, error) {
	w()
	return len(b), nil
}

func TestReadersSurvivePanics(t *testing.T) {
	r := newRig(t, vfs.NewMem())
	r.do("PUT a 1")
	c, err := r.m.Checkpoint()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	errStopped := errors.New("the node stops")
	for name, read := range map[string]func(panickingWriter) error{
		"WithSpace": func(w panickingWriter) error { return r.m.WithSpace(func(*keyspace.Space) error { w(); return nil }) },
		"export": func(w panickingWriter) error {
			return r.m.Export(w, everything, func(uint64) { w() }, nil)
		},
		"snapshot":  func(w panickingWriter) error { return c.WriteTo(w, nil) },
		"backup":    func(w panickingWriter) error { return c.WriteBase(w) },
		"increment": func(w panickingWriter) error { _, err := c.WriteIncrement(w, 0, nil); return err },
	} {
		for want, bug := range map[error]func(){
			errInternal:         func() { mvcc.Score(nil) },
			io.ErrUnexpectedEOF: func() { panic(&mvcc.DiskError{Err: io.ErrUnexpectedEOF}) },
			errStopped:          func() { panic("mvcc: revision 1 follows 2") },
		} {
			got := errStopped
			func() {
				defer func() { _ = recover() }()
				got = read(bug)
			}()
			if got != want {
				t.Errorf("%s: %v, want %v", name, got, want)
			}
			r.do("PUT a 2") // no lock is held
		}
	}
}
