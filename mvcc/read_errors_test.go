package mvcc

import (
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// fillWithAllRows writes chunks, single records, values in tables and in blob files, and patches.
// It returns a revision in the middle.
func fillWithAllRows(t *testing.T, o Options) (middle uint64) {
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	random, err := rand.NewChaCha8([32]byte{}), s.SeparateValues()
	for i := range 12 {
		b := s.Begin()
		for j := range 1 + i%2*40 {
			tx := b.Tx()
			key, value := fmt.Append(nil, "k", i%4, j), make([]byte, []int{200, 200, 200, 200, 200, 200, 600, 5000}[j%8])
			_, _ = random.Read(value) // never fails
			if tx.Put(1, key, KeyAttrs{Type: String}, value); j == 7 {
				tx.Patch(1, key, KeyAttrs{Type: String}, value, 10, value[10:20])
			}
			tx.Commit()
		}
		if err = errors.Join(err, b.Commit(uint64(i+1))); i%6 == 5 {
			err = errors.Join(err, s.Flush())
		}
	}
	middle = s.Revision() * 3 / 5
	if err := errors.Join(err, s.Close()); err != nil {
		t.Fatal(err)
	}
	return middle
}

// diskReaders returns everything that reads rows. Each prints what it passes to its caller.
func diskReaders(middle uint64) map[string]func(*Store, *Snapshot, io.Writer) error {
	return map[string]func(*Store, *Snapshot, io.Writer) error{
		"feed": func(s *Store, _ *Snapshot, w io.Writer) error {
			r := ChangeReader{Store: s, WithOldValues: true}
			_, err := r.Read(Revision{middle, math.MaxUint32}, math.MaxInt, math.MaxInt, func(c *FeedChange) error {
				_, err := fmt.Fprintf(w, "%v %s %s %s", c.Rev, c.Key, c.Value, c.OldValue)
				return err
			})
			return err
		},
		"one revision": func(s *Store, _ *Snapshot, w io.Writer) error {
			keys, _, keysErr := s.KeysChangedAt(middle, 0)
			last, lastErr := s.LastOf(9)
			changed, err := s.ChangedUpTo(middle / 2)
			if err = errors.Join(err, keysErr, lastErr); err == nil {
				fmt.Fprint(w, keys, last, changed)
			}
			return err
		},
		"snapshot": func(_ *Store, sn *Snapshot, w io.Writer) error { return sn.WriteTo(w, nil) },
		"backup":   func(_ *Store, sn *Snapshot, w io.Writer) error { return sn.WriteAt(middle, w, nil) },
		"increment": func(_ *Store, sn *Snapshot, w io.Writer) error {
			_, err := sn.WriteIncrement(w, middle, nil)
			return err
		},
		"slot move": func(s *Store, _ *Snapshot, w io.Writer) (err error) {
			for p := (CopyPage{NextCursor: CopyCursor{Revision: middle}}); !p.CaughtUp; fmt.Fprintf(w, "%s", p.EncodedPieces) {
				if p, err = s.Copy(p.NextCursor, KeyFilter{DatabaseCount: 1}); err != nil {
					return err
				}
			}
			return nil
		},
		"range": func(s *Store, _ *Snapshot, w io.Writer) error {
			v, err := s.At(middle)
			v.Strings(1, []byte("k"), nil, math.MaxInt, func(it *Item) bool {
				var value []byte
				if value, err = v.Load(*it); err == nil {
					fmt.Fprintf(w, "%s %s", it.Key, value)
				}
				return err == nil
			})
			return errors.Join(err, v.Err())
		},
		"content check": func(s *Store, _ *Snapshot, w io.Writer) error {
			p, err := s.PartHasher(middle, KeyPartition{})
			for done := false; err == nil && !done; {
				done, err = p.Step(1000, noPause)
				err = errors.Join(err, p.Load(1000))
			}
			if err == nil {
				fmt.Fprint(w, p.Sum())
			}
			return err
		},
	}
}

// Whichever read of a file fails, a reader delivers everything, or a correct beginning and that
// error. Callers such as etcd's watches use what came before the error.
func TestEveryReadMayFail(t *testing.T) {
	var untilFailure atomic.Int64
	o := Options{Dir: "store", UseGoHeap: true, StartupLoadBytesMax: 1}
	o.FS = errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileReadAt && untilFailure.Add(-1) == 0 {
			return errorfs.ErrInjected
		}
		return nil
	}))
	for name, read := range diskReaders(fillWithAllRows(t, o)) {
		var whole string
		failures := 0
		for n, isReached := int64(0), true; isReached; n++ {
			s, err := Open(o)
			if err != nil {
				t.Fatal(err)
			}
			s.blockCache.cache.Reserve(int(s.blockCache.cache.MaxSize()))() // empties the cache
			sn, _ := s.Snapshot()                                           // fails only for a scratch store
			var got strings.Builder
			untilFailure.Store(n)
			func() {
				defer func() {
					if reason := recover(); reason != nil {
						err = reason.(*DiskError).Err
					}
				}()
				err = read(s, sn, &got)
			}()
			if isReached = untilFailure.Swap(0) <= 0; n == 0 {
				whole = got.String()
			}
			if err != nil {
				failures++
			}
			isReported := errors.Is(err, errorfs.ErrInjected) && !errors.Is(err, ErrCompacted) && !errors.Is(err, errRecord)
			if err == nil && got.String() != whole || err != nil && !(isReported && strings.HasPrefix(whole, got.String())) {
				t.Errorf("%s, when read %d fails: %d of %d bytes, and the error %v", name, n, got.Len(), len(whole), err)
			}
			sn.Close()
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
		}
		if failures == 0 || whole == "" {
			t.Errorf("%s does not read the disk", name)
		}
	}
}
