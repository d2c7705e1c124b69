package sm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/internal/nodeid"
)

// TestMembersTravel adds, moves and removes members. The rows survive a restart and a snapshot, and
// each change is reported.
func TestMembersTravel(t *testing.T) {
	r := newRig(t, vfs.NewMem())
	notified := 0
	r.m.o.OnMembersChanged = func([]Member) { notified++ }
	r.expect(r.do(" MEMBER 9 10.0.0.1:17001 10.0.0.1:7001 "), "-ERR wrong number of arguments for ' member' command|")
	r.expect(r.do(" MEMBER 9 10.0.0.1:17001 10.0.0.1:7001 a"), "+OK|")
	r.expect(r.do(" MEMBER 7 10.0.0.2:17001 10.0.0.2:7001 b"), "+OK|")
	r.expect(r.do(" MEMBER 9 10.0.0.3:17001 10.0.0.3:7001 a"), "+OK|")
	r.expect(r.do(" MEMBER 5 x y z"), "+OK|")
	r.expect(r.do(" MEMBER 5"), "+OK|")
	r.expect(r.do(" MEMBER 6"), "+OK|")
	r.expect(r.do(" MEMBER x 1 2 3"), "-ERR invalid node id|")
	r.expect(r.do(" MEMBER 5 x y "+strings.Repeat("z", memberTextMax+1)), "-ERR an address or name of a member is too long|")
	want := "[{7 10.0.0.2:17001 10.0.0.2:7001 b} {9 10.0.0.3:17001 10.0.0.3:7001 a}]"
	if got := fmt.Sprint(r.m.Members()); got != want || notified != 6 {
		t.Errorf("members = %s, told %d times; want %s, 6", got, notified, want)
	}
	if err := r.m.Close(); err != nil {
		t.Fatal(err)
	}
	r.open()
	if got := fmt.Sprint(r.m.Members()); got != want {
		t.Errorf("members after opening again = %s, want %s", got, want)
	}
}

func TestDecodeMembers(t *testing.T) {
	row := appendMembers(nil, []Member{{7, "a", "b", ""}, {1 << 52, "c", "d", "e"}})
	if list, err := decodeMembers(row); err != nil || fmt.Sprint(list) != "[{7 a b } {4503599627370496 c d e}]" {
		t.Errorf("decodeMembers = %v, %v", list, err)
	}
	for i := range row {
		if list, err := decodeMembers(row[:i]); err == nil {
			t.Errorf("the first %d bytes are read as %v", i, list)
		}
	}
	if _, err := decodeMembers([]byte{2, 0}); err == nil {
		t.Error("a newer format is read")
	}
}

func TestFormerLocalMemberCannotRepeatItsWrites(t *testing.T) {
	r := newRig(t, vfs.NewMem())
	r.do(fmt.Sprint(SemanticsCommand, " ", NewestSemantics))
	r.m.o.OnIncarnation, r.locals = nil, map[LastAppliedBatch]*LocalBatch{}
	local := nodeid.Local(1)
	r.expect(r.do(fmt.Sprint(" MEMBER ", local, " a b c")), "+OK|")
	body := AppendCommand(AppendCommand(nil, 0, words("PUT k v")), 0, words(fmt.Sprint(" MEMBER ", local)))
	for range 2 {
		r.apply(AppendIncarnate(nil, local, 1))
		r.apply(SealBatch(nil, BatchHeader{Node: local, Incarnation: 1, Number: 1, Count: 2}, body))
		if r.revision() != 1 || r.m.Receipt(local) != (LastAppliedBatch{}) {
			t.Errorf("revision %d and receipt %v, want 1 and none", r.revision(), r.m.Receipt(local))
		}
	}
}

// Each write stores the row of the receipts again.
func TestFormerLocalMembersCostAWriteNothing(t *testing.T) {
	r := newRig(t, vfs.NewMem())
	r.do(fmt.Sprint(SemanticsCommand, " ", NewestSemantics))
	r.m.o.OnIncarnation = nil
	before := len(r.m.Space().Store.Meta(stateName))
	for i := range uint64(10_000) {
		r.do(fmt.Sprint(" MEMBER ", nodeid.Local(i), " a b c"))
		r.apply(AppendIncarnate(nil, nodeid.Local(i), 1))
		r.do(fmt.Sprint(" MEMBER ", nodeid.Local(i)))
		if after := len(r.m.Space().Store.Meta(stateName)); after > before+2 { // the number of the batch has grown
			t.Fatalf("after %d members, each write stores %d bytes instead of %d", i+1, after, before)
		}
	}
}
