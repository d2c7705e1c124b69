package sm

import (
	"bytes"
	"errors"
	"math"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/mvcc"
)

// These tests cover single conditions whose mutations no other test detects.

// TestNoIncarnation checks that a batch of a node without an incarnation is refused.
func TestNoIncarnation(t *testing.T) {
	if got := (LastAppliedBatch{}).check(0, 1); got != batchStale {
		t.Errorf("the first batch without an incarnation is judged %d, want %d", got, batchStale)
	}
}

// TestAlarmsAreBounded checks that an alarm beyond the limit is refused.
func TestAlarmsAreBounded(t *testing.T) {
	r := newRig(t, vfs.NewMem())
	list := make([]Alarm, alarmsMax-1)
	for i := range list {
		list[i] = Alarm{"A", uint64(i + 1)}
	}
	r.m.setAlarms(list)
	r.expect(r.do(" ALARM B 1 1"), ":1|")
	r.expect(r.do(" ALARM B 2 1"), "-ERR the alarm cannot be kept|")
	r.expect(r.do(" ALARM B 1 0"), ":1|")
}

// TestClockBeyondTheLastYear: time to live is never counted from a time at which a deadline could
// overflow.
func TestClockBeyondTheLastYear(t *testing.T) {
	r := newRig(t, vfs.NewMem())
	r.now = math.MaxInt64
	r.expect(r.do("COUNTED"), ":253402300799999|")
}

// TestNewGroupForgetsTheOld checks that a new group does not inherit the members and alarms of the
// group that its state comes from.
func TestNewGroupForgetsTheOld(t *testing.T) {
	meta := map[string][]byte{
		stateName: (&machineState{logTimeMillis: 7, lastBatchByNode: map[uint64]LastAppliedBatch{3: {1, 1}},
			sortedNodeIDs: []uint64{3}}).append(nil),
		membersName: appendMembers(nil, []Member{{NodeID: 3}}), alarmsName: appendAlarms(nil, []Alarm{{"NOSPACE", 3}}), "other": {1},
	}
	if err := clearGroupState(meta); err != nil {
		t.Fatal(err)
	}
	s, err := decodeState(meta[stateName])
	if len(meta) != 2 || meta["other"] == nil || err != nil || s.logTimeMillis != 7 || len(s.lastBatchByNode) != 0 {
		t.Errorf("what stays is %q, with the state %+v, %v", meta, s, err)
	}
}

// TestRestoreReadsToTheEnd checks that trailing bytes after a state are refused, since they may
// belong to another file.
func TestRestoreReadsToTheEnd(t *testing.T) {
	r := newReplica(t)
	r.apply(batches([]request{{now: 5, ops: []op{{args: []string{"SET", "a", "1"}}}}}, one))
	src, err := r.m.Prepare()
	if err != nil {
		t.Fatal(err)
	}
	defer src.Close()
	var state bytes.Buffer
	if err := src.WriteTo(&state, nil); err != nil {
		t.Fatal(err)
	}
	for more, want := range map[string]error{"": nil, "x": mvcc.ErrSnapshot} {
		in := bytes.NewReader(append(bytes.Clone(state.Bytes()), more...))
		if err := Restore("data", mvcc.Options{FS: vfs.NewMem()}, in, 0, nil); !errors.Is(err, want) {
			t.Errorf("with %q behind the state: %v, want %v", more, err, want)
		}
	}
}

// TestEveryGuardCounts: a transaction is refused for its first guard, though the last one holds.
func TestEveryGuardCounts(t *testing.T) {
	r := newRig(t, vfs.NewMem())
	r.steps("PUT a 1/PUT b 1")
	guards := []WatchGuard{r.watch("a"), r.watch("b")}
	r.expect(r.multi(guards, "SHOW nothing"), "*1|$-1|")
	r.steps("PUT a 2")
	r.expect(r.multi(guards, "SHOW nothing"), "*-1|")
}
