package readindex

import (
	"bytes"
	"testing"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// simFootprint takes the words of an entry for its keys, and its Key for its time. The keys of an
// empty entry are unknown.
func simFootprint(e *raftmsg.Entry, touch func([]byte), _ func(uint32, []byte)) (logTimeMillis int64, known bool) {
	for _, key := range bytes.Fields(e.Body()) {
		touch(key)
	}
	return int64(e.Key()), len(e.Body()) > 0
}

func (m *simMember) save(index uint64, keys string, logTimeMillis uint64) {
	m.Saved(0, []raftmsg.Entry{{Term: 1, Index: index, Data: raftmsg.EntryData(raftmsg.EntryCommand, logTimeMillis, 0, []byte(keys))}})
}

func TestHolderWaitsOnlyForEntriesOfItsKeys(t *testing.T) {
	g := newSimGroup(t, true, []uint64{1, 2, 3})
	m := g.members[2]
	for f := &m.filter; f.bucket([]byte("a")) == f.bucket([]byte("b")) || f.bucket([]byte("c")) == f.bucket([]byte("a")) ||
		f.bucket([]byte("c")) == f.bucket([]byte("b")); {
		f.seed++
	}
	want := func(when, keys string, wantCurrent bool) (logTimeMillis int64) {
		t.Helper()
		logTimeMillis, current := m.IsCurrentFor(0, bytes.Fields([]byte(keys)))
		if current != wantCurrent {
			t.Errorf("%s: IsCurrentFor(%s) = %v, want %v", when, keys, current, wantCurrent)
		}
		return logTimeMillis
	}
	m.save(2, "a", 900)
	m.save(3, "b", 500)
	want("a and b are pending", "a", false)
	want("a and b are pending", "c b", false)
	if got := want("a and b are pending", "c", true); got != 900 {
		t.Errorf("the pending entries reach the time %d, want 900", got)
	}
	m.apply(2)
	want("a is applied", "a c", true)
	want("a is applied", "b", false)

	m.save(4, "", 0)
	want("unknown keys are pending", "c", false)
	m.apply(4)
	m.save(5, "a", 600)
	if got := want("unknown keys are applied", "b c", true); got != 600 {
		t.Errorf("the pending entry reaches the time %d, want 600", got)
	}

	m.Saved(6, nil)
	want("a snapshot is pending", "c", false)
	m.apply(6)
	want("the snapshot is applied", "c", true)
	g.now += election
	want("the lease has expired", "c", false)
}

// The leader goes on waiting for a holder that restarts, so the new grant does not name a new
// index.
func TestEntriesFromBeforeTheLeaseTouchAllKeys(t *testing.T) {
	for name, lastIndex := range map[string]uint64{"in the old log": 2, "saved before the grant": 1} {
		g := newSimGroup(t, true, []uint64{1, 2, 3})
		m := g.startWithLog(2, 0, lastIndex)
		m.SetLeases(true)
		m.Stepped(raftmsg.HardState{Term: 1}, 1, nil)
		if lastIndex < 2 {
			m.save(2, "a", 0)
		}
		g.heartbeats(2)
		if _, current := m.IsCurrentFor(0, [][]byte{[]byte("a")}); current || !m.HasLease() {
			t.Errorf("an entry %s: current %v, lease %v; want a lease, and a wait", name, current, m.HasLease())
		}
	}
}

func TestFilterForgetsNoPrefix(t *testing.T) {
	var f keyFilter
	for n := 1; n <= 3*filterPrefixesMax; n++ {
		f.touchPrefix(uint64(n), 1, []byte{byte(n)})
		for i := 1; i <= n; i++ {
			keys, dropped := [][]byte{{byte(i), 'x'}}, max(n-filterPrefixesMax, 0)
			if same, other := f.lastChange(1, keys), f.lastChange(0, keys); same != uint64(max(i, dropped)) || other != uint64(dropped) {
				t.Fatalf("of %d entries, a key of entry %d waits for %d, and in another database for %d", n, i, same, other)
			}
		}
	}
}
