package mvcc

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"strconv"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

func TestRestoreGivesUpWithoutSpace(t *testing.T) {
	s, value := newStore(t), make([]byte, restoreBatch)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // never fails
	for i := range 2 {
		apply(t, s, put(strconv.Itoa(i), string(value)))
	}
	sn, err := s.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer sn.Close()
	var stream bytes.Buffer
	if err := sn.WriteTo(&stream, nil); err != nil {
		t.Fatal(err)
	}
	for _, isForeseen := range []bool{true, false} {
		for batches := range 2 {
			full := &errorfs.Toggle{Injector: errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind == errorfs.OpCreate {
					return syscall.ENOSPC
				}
				return nil
			})}
			o, left := Options{Dir: "r", FS: errorfs.Wrap(vfs.NewMem(), full)}, batches
			err := RestoreIfFits(o, bytes.NewReader(stream.Bytes()), nil, func(int64) bool {
				if left--; left < 0 && !isForeseen {
					full.On()
				}
				return left >= 0 || !isForeseen
			})
			if !errors.Is(err, ErrNoSpace) {
				t.Errorf("with space for %d batches, foreseen %v: %v", batches, isForeseen, err)
			}
		}
	}
}
