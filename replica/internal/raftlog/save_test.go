package raftlog

import (
	"encoding/hex"
	"errors"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

func entryOf(index, term uint64, body []byte) raftmsg.Entry {
	return raftmsg.Entry{Index: index, Term: term, Data: raftmsg.EntryData(raftmsg.EntryCommand, 1, 1, body)}
}

func entries(from, to, term uint64) (all []raftmsg.Entry) {
	for i := from; i <= to; i++ {
		all = append(all, entryOf(i, term, []byte("cmd")))
	}
	return all
}

func changeAt(index, term uint64) []raftmsg.Entry {
	return []raftmsg.Entry{{Index: index, Term: term, Data: raftmsg.EntryData(raftmsg.EntryChange, 1, 0, []byte("change"))}}
}

func update(term, vote, commit uint64, all ...raftmsg.Entry) Update {
	return Update{State: raftmsg.HardState{Term: term, Vote: vote, Commit: commit}, Entries: all}
}

func mustSave(t *testing.T, l *Log, u Update) {
	t.Helper()
	if err := l.Save(u); err != nil {
		t.Fatal(err)
	}
}

// TestSyncs counts the syncs of each save: one if the next message relies on it, and none for a
// commit index, unless that passes a change of the membership.
func TestSyncs(t *testing.T) {
	d := newDisk()
	l := openOn(t, d)
	change := changeAt(6, 2)
	for _, step := range []struct {
		what   string
		u      Update
		syncs  int
		commit uint64 // the commit index that a killed node finds
	}{
		{"first entries", update(1, 1, 0, entries(1, 3, 1)...), 1, 0},
		{"commit", update(1, 1, 2), 0, 0},
		{"commit again", update(1, 1, 3), 0, 0},
		{"entries take it with them", update(1, 1, 3, entries(4, 4, 1)...), 1, 3},
		{"the same", update(1, 1, 3), 0, 3},
		{"vote", update(2, 1, 3), 1, 3},
		{"another entry", update(2, 1, 3, entries(5, 5, 2)...), 1, 3},
		{"change of the membership", update(2, 1, 3, change...), 1, 3},
		{"commit below it", update(2, 1, 5), 0, 3},
		{"commit over it", update(2, 1, 6), 1, 6},
		{"entries behind it", update(2, 1, 6, entries(7, 9, 2)...), 1, 6},
		{"commit behind it", update(2, 1, 8), 0, 6},
	} {
		before := d.syncs
		mustSave(t, l, step.u)
		if got := d.syncs - before; got != step.syncs {
			t.Errorf("%s: %d syncs, want %d", step.what, got, step.syncs)
		}
		killed := openOn(t, d.copied("", nil))
		if got := killed.Summary().State.Commit; got != step.commit {
			t.Errorf("%s: a killed node finds commit %d, want %d", step.what, got, step.commit)
		}
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if got := openOn(t, d).Summary().State; got != (raftmsg.HardState{Term: 2, Vote: 1, Commit: 8}) {
		t.Errorf("state after Close %+v, want commit 8", got)
	}
}

// TestReplacedChange: a change of the membership needs no sync of the commit index if a new leader
// replaced it, or if it is on disk below the commit index when the log is opened.
func TestReplacedChange(t *testing.T) {
	d := newDisk()
	l := openOn(t, d)
	change := changeAt(2, 1)
	mustSave(t, l, update(1, 0, 1, append(entries(1, 1, 1), change...)...))
	mustSave(t, l, update(2, 0, 1, entries(2, 2, 2)...))
	syncs := d.syncs
	if mustSave(t, l, update(2, 0, 2)); d.syncs != syncs {
		t.Error("a commit over a replaced change was synced")
	}
	change[0].Index = 3
	mustSave(t, l, update(2, 0, 2, change...))
	l = openOn(t, d)
	syncs = d.syncs
	if mustSave(t, l, update(2, 0, 3)); d.syncs != syncs+1 {
		t.Error("a commit over a change was not synced after a restart")
	}
}

// TestSnapshotTakesCommitWithIt: the next start would refuse a snapshot above the commit index, and
// a log that begins above it.
func TestSnapshotTakesCommitWithIt(t *testing.T) {
	d := newDisk()
	l := openOn(t, d)
	mustSave(t, l, update(1, 1, 0, entries(1, 10, 1)...))
	mustSave(t, l, update(1, 1, 10))
	if err := l.SaveSnapshot(snapshotOf(9, 1)); err != nil {
		t.Fatal(err)
	}
	if got := openOn(t, d.copied("", nil)).Summary().State.Commit; got != 10 {
		t.Errorf("commit %d beside a snapshot of 9, want 10", got)
	}
}

// TestSnapshotProvesCommit: entries are applied before the commit index is saved, so a snapshot may
// be ahead of it, and of a save that was queued earlier. Releases before 0.5.0 would refuse that
// log.
func TestSnapshotProvesCommit(t *testing.T) {
	d := newDisk()
	l := openOn(t, d)
	mustSave(t, l, update(3, 1, 4, entries(1, 10, 3)...))
	if err := l.SaveSnapshot(snapshotOf(9, 3)); err != nil {
		t.Fatal(err)
	}
	if got := openOn(t, d.copied("", nil)).Summary().State; got != (raftmsg.HardState{Term: 3, Vote: 1, Commit: 9}) {
		t.Errorf("state %+v beside a snapshot of 9, want commit 9", got)
	}
	mustSave(t, l, update(3, 1, 5, entries(11, 11, 3)...))
	if got := l.Summary().State.Commit; got != 9 {
		t.Errorf("commit %d after an earlier save, want 9", got)
	}
	mustSave(t, l, update(3, 1, 10))
	if got := l.Summary().State.Commit; got != 10 {
		t.Errorf("commit %d after 10 was saved", got)
	}
}

// TestSpaceComesBack: segments without live entries are removed, and removed entries are not back
// after a restart.
func TestSpaceComesBack(t *testing.T) {
	d := newDisk()
	l := openOn(t, d)
	mustSave(t, l, update(1, 1, 0, entries(1, 1, 1)...))
	for i := uint64(2); i <= 2000; i++ {
		mustSave(t, l, update(1, 1, i-1, entryOf(i, 1, make([]byte, 200))))
	}
	before := len(d.segments())
	if err := l.SaveSnapshot(snapshotOf(1990, 1)); err != nil {
		t.Fatal(err)
	}
	if err := l.Trim(1900); err != nil {
		t.Fatal(err)
	}
	if after := len(d.segments()); before < 10 || after > 3 {
		t.Errorf("%d segments of %d are left", after, before)
	}
	l = openOn(t, d)
	got, err := l.Entries(1901, 2001, math.MaxUint64)
	if err != nil || len(got) != 100 || got[0].Index != 1901 {
		t.Errorf("%d entries are left, want 100: %v", len(got), err)
	}
	if got, err := l.Entries(5, 2001, math.MaxUint64); err != nil || len(got) > 0 {
		t.Errorf("%d entries from 5 on, which was removed: %v", len(got), err)
	}
}

// TestRefusesGaps checks that entries after a gap are not written. Raft cannot have sent them, so
// they indicate a bug.
func TestRefusesGaps(t *testing.T) {
	for _, c := range []struct {
		name string
		u    Update
	}{
		{"a gap", update(1, 1, 1, entries(7, 7, 1)...)},
		{"a gap within", update(1, 1, 1, append(entries(6, 6, 1), entries(8, 8, 1)...)...)},
		{"below the first", update(1, 1, 1, entries(2, 3, 1)...)},
	} {
		d := newDisk()
		l := openOn(t, d)
		mustSave(t, l, update(1, 1, 5, entries(1, 5, 1)...))
		if err := l.Trim(3); err != nil {
			t.Fatal(err)
		}
		if err := l.Save(c.u); err == nil || !strings.Contains(err.Error(), "entry") {
			t.Errorf("%s: Save = %v", c.name, err)
		}
	}
}

// TestNoGarbage: a save allocates nothing once the log is warm.
func TestNoGarbage(t *testing.T) {
	l, err := Open(Options{Dir: t.TempDir() + "/log"})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	index := uint64(0)
	u := update(1, 1, 0, entryOf(0, 1, make([]byte, 300)))
	save := func() {
		index++
		u.Entries[0].Index, u.State.Commit = index, index-1
		if err := l.Save(u); err != nil {
			t.Fatal(err)
		}
		l.contents.entrySpans[0].entryOffsets = slices.Grow(l.contents.entrySpans[0].entryOffsets, 1)
	}
	for range 600 {
		save()
	}
	if n := testing.AllocsPerRun(300, save); n > 0 {
		t.Errorf("%v allocations for a save", n)
	}
}

// TestReadDuringWrites reads while the log is written, truncated and rotated.
func TestReadDuringWrites(t *testing.T) {
	l := openOn(t, newDisk())
	mustSave(t, l, update(1, 1, 0, entries(1, 50, 1)...))
	stop := make(chan struct{})
	var readers sync.WaitGroup
	for range 3 {
		readers.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				s := l.Summary()
				first, last := s.FirstIndex, s.LastIndex
				all, err := l.Entries(first, last+1, math.MaxUint64)
				if err != nil {
					t.Error(err)
					return
				}
				for i, e := range all {
					if e.Index != first+uint64(i) {
						t.Errorf("entry %d where %d was to be", e.Index, first+uint64(i))
						return
					}
				}
			}
		})
	}
	for i := uint64(51); i < 700; i++ {
		mustSave(t, l, update(1, 1, i-1, entryOf(i, 1, make([]byte, i))))
		if i%40 == 0 {
			if err := l.Trim(i - 30); err != nil {
				t.Fatal(err)
			}
		}
	}
	close(stop)
	readers.Wait()
}

// TestFormat compares the bytes of a log with the example of the package comment. The format is for
// ever.
func TestFormat(t *testing.T) {
	got := segmentHeader{segmentNumber: 2, salt: 0x1122334455667788, previous: prevSegmentLink{salt: 0x99, endOffset: 4096,
		lastRecordSeq: 40}}.encode()
	want := "5244425452414654" + "01000000" + "3a14cbd3" + "0200000000000000" + "8877665544332211" +
		"9900000000000000" + "0010000000000000" + "2800000000000000" + "0000000000000000"
	checkHex(t, "header of a segment", got, want)
	b := newBuilder()
	b.node(7)
	b.state(raftmsg.HardState{Term: 3, Vote: 7, Commit: 41})
	b.entry(&raftmsg.Entry{Term: 3, Index: 42, Data: raftmsg.EntryData(raftmsg.EntryCommand, 300, 0, []byte("hello"))})
	rec, err := b.seal(0x1122334455667788, 41, 64, syncState{})
	if err != nil {
		t.Fatal(err)
	}
	want = "8877665544332211" + "2900000000000000" + "59000000" + "00000000" + "00000000" + "efe4509c" +
		"10000000" + "01000000" + "d217463e" + "0100000000000000" + "0700000000000000" +
		"18000000" + "02000000" + "26d012ef" + "0300000000000000" + "0700000000000000" + "2900000000000000" +
		"0d000000" + "03000000" + "cad39c42" + "02032aac02000000" + "68656c6c6f" + "000000" + "5e0b80c0"
	checkHex(t, "record", rec, want)
}

func checkHex(t *testing.T, what string, got []byte, want string) {
	t.Helper()
	if digits := hex.EncodeToString(got); digits != want {
		t.Errorf("%s:\n%s, want\n%s", what, digits, want)
	}
}

// TestLogOfAnotherNode: a log that was copied from another member's directory is refused.
func TestLogOfAnotherNode(t *testing.T) {
	d := newDisk()
	mustSave(t, openOn(t, d), update(1, 1, 0, entries(1, 3, 1)...))
	o := d.options()
	o.NodeID++
	if _, err := Open(o); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "belongs to node") {
		t.Errorf("Open = %v", err)
	}
}

// TestKilledAgainAndAgain: the record that one start writes again stays in its place at the next
// start. Otherwise a node that ends at its last entry, and is started again each time, would fill
// its disk with copies.
func TestKilledAgainAndAgain(t *testing.T) {
	const large, starts = 1 << 20, 20
	d := newDisk()
	mustSave(t, openOn(t, d), update(1, 1, 0, entryOf(1, 1, make([]byte, large))))
	for range starts {
		openOn(t, d)
	}
	size := 0
	for _, s := range d.segments() {
		size += len(s.data)
	}
	if size > 3*large {
		t.Errorf("the log takes %d bytes for an entry of %d after %d starts", size, large, starts)
	}
	if got, err := openOn(t, d).Entries(1, 2, 1<<20); len(got) != 1 || err != nil {
		t.Errorf("%d entries, %v", len(got), err)
	}
}
