package readindex

import (
	"bytes"
	"testing"

	pb "github.com/lni/dragonboat/v4/raftpb"
)

// simFootprint takes the words of an entry for its keys, and its Key for its time. The keys of an
// empty entry are unknown.
func simFootprint(e *pb.Entry, touch func([]byte)) (logTimeMillis int64, known bool) {
	for _, key := range bytes.Fields(e.Cmd) {
		touch(key)
	}
	return int64(e.Key), len(e.Cmd) > 0
}

func (m *simMember) save(index uint64, keys string, logTimeMillis uint64) {
	m.Saved(&pb.Update{EntriesToSave: []pb.Entry{{Term: 1, Index: index, Cmd: []byte(keys), Key: logTimeMillis}}})
}

func TestHolderWaitsOnlyForEntriesOfItsKeys(t *testing.T) {
	g := newSimGroup(t, true, []uint64{1, 2, 3})
	m := g.members[2]
	for f := &m.filter; f.bucket([]byte("a")) == f.bucket([]byte("b")) || f.bucket([]byte("c")) == f.bucket([]byte("a")) ||
		f.bucket([]byte("c")) == f.bucket([]byte("b")); {
		f.seed = New(Options{}).filter.seed
	}
	want := func(when, keys string, wantCurrent bool) (logTimeMillis int64) {
		t.Helper()
		logTimeMillis, current := m.IsCurrentFor(bytes.Fields([]byte(keys)))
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
	m.applied = 2
	want("a is applied", "a c", true)
	want("a is applied", "b", false)

	m.save(4, "", 0)
	want("unknown keys are pending", "c", false)
	m.applied = 4
	m.save(5, "a", 600)
	if got := want("unknown keys are applied", "b c", true); got != 600 {
		t.Errorf("the pending entry reaches the time %d, want 600", got)
	}

	m.Saved(&pb.Update{Snapshot: pb.Snapshot{Index: 6}})
	want("a snapshot is pending", "c", false)
	m.applied = 6
	want("the snapshot is applied", "c", true)
	g.now += election
	want("the lease has expired", "c", false)
}

// The leader goes on waiting for a holder that restarts, so the new grant does not name a new
// index.
func TestEntriesFromBeforeTheLeaseTouchAllKeys(t *testing.T) {
	for name, start := range map[string]func(*simMember){
		"in the old log":         func(m *simMember) { m.Started(2) },
		"saved before the grant": func(m *simMember) { m.Started(1); m.save(2, "a", 0) },
	} {
		g := newSimGroup(t, true, []uint64{1, 2, 3})
		m := g.start(2, 0)
		m.SetLeases(true)
		m.Saved(&pb.Update{LeaderUpdate: pb.LeaderUpdate{Term: 1, LeaderID: 1}})
		start(m)
		g.heartbeats(2)
		if _, current := m.IsCurrentFor([][]byte{[]byte("a")}); current || !m.HasLease() {
			t.Errorf("an entry %s: current %v, lease %v; want a lease, and a wait", name, current, m.HasLease())
		}
	}
}
