package sm

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/redoubt-db/redoubt/mvcc"
)

// After a power loss before any write, the directory has the old state, none, or the new one, and
// takes the snapshot again.
func TestPowerLossDuringRecoverInPlace(t *testing.T) {
	from := newRig(t, vfs.NewMem())
	from.do("PUT a 1")
	from.do("PUT b 2")
	snap, disk := from.snapshot(), vfs.NewCrashableMem()
	var mu sync.Mutex
	var crashed []*vfs.MemFS
	crashes := &errorfs.Toggle{Injector: errorfs.InjectorFunc(func(op errorfs.Op) error {
		mu.Lock()
		defer mu.Unlock()
		if op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			crashed = append(crashed, disk.CrashClone(vfs.CrashCloneCfg{}))
		}
		return nil
	})}
	must := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	r := newRig(t, errorfs.Wrap(disk, crashes))
	r.do("PUT old x")
	must(r.m.Sync())
	crashes.On()
	must(r.m.RecoverInPlace(strings.NewReader(snap), nil))
	must(r.m.Close())
	seen := map[uint64]bool{}
	for _, disk := range crashed {
		r.o.StoreOptions.FS = disk
		r.m = New(r.o)
		applied, err := r.m.Open("data")
		must(err)
		if seen[applied] = true; applied != from.index {
			must(r.m.RecoverInPlace(strings.NewReader(snap), nil))
		}
		if names, _ := disk.List("data"); r.snapshot() != snap || strings.Count(strings.Join(names, " "), storePrefix) != 1 {
			t.Errorf("after entry %d: another state, or the files %q", applied, names)
		}
		must(r.m.Close())
	}
	if len(seen) != 3 || !seen[0] {
		t.Errorf("the states ended at the entries %v", seen)
	}
}

func TestRecoverInPlaceWaitsForMaintenance(t *testing.T) {
	r := newRig(t, vfs.NewMem())
	snap := r.snapshot()
	done := make(chan error, 1)
	err := r.m.withStore(func(*mvcc.Store) error {
		go func() { done <- r.m.RecoverInPlace(strings.NewReader(snap), nil) }()
		select {
		case <-done:
			t.Fatal("the new store was built next to the old one")
		case <-time.After(500 * time.Millisecond):
		}
		return nil
	})
	if err := errors.Join(err, <-done); err != nil {
		t.Fatal(err)
	}
}
