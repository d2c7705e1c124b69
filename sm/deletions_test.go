package sm

import (
	"errors"
	"io"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/iotest"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/redoubt-db/redoubt/internal/slot"
)

func (r *rig) mustSucceed(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// twoStates returns a durable state, and the snapshot of another state.
func twoStates(t *testing.T, fs vfs.FS) (r *rig, snapshot string) {
	from := newRig(t, vfs.NewMem())
	from.do("PUT k new")
	r = newRig(t, fs)
	r.do("PUT k old")
	r.mustSucceed(r.m.Sync())
	return r, from.snapshot()
}

// An error that is taken for a lack of space would make the replica delete the old state.
func TestFailedLoadKeepsTheOldState(t *testing.T) {
	r, snapshot := twoStates(t, vfs.NewMem())
	stopped := make(chan struct{})
	close(stopped)
	for _, load := range []struct {
		name   string
		stream io.Reader
		stop   chan struct{}
	}{
		{"read error", iotest.ErrReader(syscall.EIO), nil},
		{"truncated stream", strings.NewReader(snapshot[:len(snapshot)-1]), nil},
		{"shutdown", strings.NewReader(snapshot), stopped},
	} {
		err := r.m.RecoverIfFits(load.stream, load.stop, func(int64) bool { return true })
		if err == nil || r.m.IsNoSpace(err) {
			t.Errorf("%s: RecoverIfFits = %v, want an error that is no lack of space", load.name, err)
		}
		r.reopen()
		r.expect(r.do("SHOW k"), "$3|old|")
	}
}

func TestPowerLossDuringALoadLeavesAWholeState(t *testing.T) {
	disk := vfs.NewCrashableMem()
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
	r, newState := twoStates(t, errorfs.Wrap(disk, crashes))
	oldState := r.snapshot()
	crashes.On()
	r.mustSucceed(r.m.Recover(strings.NewReader(newState), nil))
	r.mustSucceed(r.m.Close())
	if _, err := disk.Stat("data/store-1"); err == nil {
		t.Error("the old state still takes space")
	}
	seen := map[string]bool{}
	for _, disk := range crashed {
		r.o.StoreOptions.FS = disk
		r.open()
		seen[r.snapshot()] = true
		r.mustSucceed(r.m.Close())
	}
	if len(seen) != 2 || !seen[oldState] || !seen[newState] {
		t.Errorf("%d states; the old one: %t, the new one: %t", len(seen), seen[oldState], seen[newState])
	}
}

func TestDamagedCurrentDeletesNoStore(t *testing.T) {
	disk := vfs.NewMem()
	r, snapshot := twoStates(t, disk)
	r.mustSucceed(r.m.Recover(strings.NewReader(snapshot), nil))
	for name, damage := range map[string]func() error{
		"is missing":            func() error { return disk.Remove("data/CURRENT") },
		"names a missing store": func() error { return r.m.setCurrent(3) },
	} {
		r.mustSucceed(r.m.Close())
		r.mustSucceed(damage())
		if _, err := New(r.o).Open("data"); !errors.Is(err, ErrDamaged) {
			t.Fatalf("CURRENT %s: Open = %v", name, err)
		}
		r.mustSucceed(r.m.setCurrent(2))
		r.open()
		r.expect(r.do("SHOW k"), "$3|new|")
	}
}

func TestOnlyAGroupThatReplacesAShardLosesItsKeys(t *testing.T) {
	first, _ := twoShards(t)
	group := newShardRig(t)
	group.want("SET k v", "+OK")
	for _, join := range []struct {
		name        string
		predecessor uint64
		common      string
		wantKeys    int
	}{
		{"as a new shard", 0, "{}", 1},
		{"with an error", 7, "damaged", 1},
		{"as a replacement", 7, "{}", 0},
	} {
		change := slot.Change{Op: slot.JoinCluster, Shard: 2, Table: first.m.Slots(), Predecessor: join.predecessor}
		reply := group.say(SlotsCommand, string(slot.Encode(change)), join.common)
		if keys := group.storedKeys(); keys != join.wantKeys || (reply == "+OK") != (keys == 0) {
			t.Fatalf("joining %s = %s, and leaves %d keys", join.name, reply, keys)
		}
	}
}

func TestSweepDeletesOnlyKeysThatTheTargetHasCommitted(t *testing.T) {
	source, target := twoShards(t)
	source.want("SET {t}moves 1", "+OK")
	source.want("SET stays 1", "+OK")
	sweep := func(when string, want int) {
		t.Helper()
		source.say(SweepCommand, "{t}moves", "stays")
		if keys := source.storedKeys(); keys != want {
			t.Fatalf("a sweep %s leaves %d keys, want %d", when, keys, want)
		}
	}
	cursor := target.beginImport(source)
	target.page(source, &cursor)
	sweep("during the copy", 2)
	handoff := target.next(slot.HandOff)
	source.change(handoff, "")
	sweep("during the handoff", 2)
	target.change(target.next(slot.CommitImport), "")
	source.change(slot.Change{Op: slot.MergeTable, Table: target.m.Slots()}, "")
	sweep("after the move", 1)
	source.want("GET stays", "$1 1")
}

// The first shard serves the slots of a removed shard empty, so no other shard has those keys.
func TestShardThatWasRemovedByForceKeepsItsKeys(t *testing.T) {
	first, second := twoShards(t)
	second.beginImport(first)
	first.change(second.next(slot.HandOff), "")
	second.change(second.next(slot.CommitImport), "")
	first.change(slot.Change{Op: slot.MergeTable, Table: second.m.Slots()}, "")
	second.want("SET {t}k v", "+OK")

	first.change(slot.Change{Op: slot.SweepDone, Slots: first.m.Slots().Stale}, "")
	first.change(slot.Change{Op: slot.ForceRemove, Shard: 2}, "")
	second.change(slot.Change{Op: slot.MergeTable, Table: first.m.Slots()}, "")
	second.say(SweepCommand, "{t}k")
	if second.storedKeys() != 1 {
		t.Error("the only copy of a key is deleted")
	}
}

// storedKeys also counts the keys that DBSIZE hides.
func (r *shardRig) storedKeys() (count int) {
	view := r.m.Space().Store.View()
	for _, db := range view.Databases() {
		count += view.Len(db.Keyspace)
	}
	return count
}
