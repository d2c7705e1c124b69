package commit

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

func (w testWriter) ask(words ...string) string {
	w.t.Helper()
	reply, err := w.Ask(simulate.Args(words...))
	if err != nil {
		w.t.Fatalf("%v: %v", words, err)
	}
	return reply
}

func (w testWriter) change(directive, value string) {
	w.t.Helper()
	if err := w.conf.Change([][2]string{{directive, value}}); err != nil {
		w.t.Fatal(err)
	}
}

func (w testWriter) memory() (m mvcc.DataMemory, compacted uint64) {
	w.machine.RLock()
	defer w.machine.RUnlock()
	return w.machine.Space().Store.DataMemory(), w.machine.Space().Store.Compacted()
}

// TestEachWayToSubmit: requests share batches, and each gets its own reply, in order.
func TestEachWayToSubmit(t *testing.T) {
	w := startWriter(t, "--maxmemory 2mb --maxmemory-policy allkeys-random")
	const rounds, ways = 20, 5
	incr, replies := simulate.Args("INCR", "n"), make(chan string, rounds*ways)
	done := func(reply []byte, _ bool) { replies <- string(reply) }
	for range rounds {
		w.Submit(0, incr, done)
		w.Submit(1, incr, nil)
		w.SubmitFor("a", 0, incr, done)
		w.SubmitDurable(0, incr, done)
		w.SubmitEncoded("b", 10, func(b []byte) []byte { return sm.AppendCommand(b, 0, incr) }, done)
		w.SubmitGrowing("c", 0, incr, 10, nil, done)
	}
	if w.ask("SET", "last", "1"); len(replies) != cap(replies) || w.AwaitReadIndex() != nil {
		t.Fatalf("%d replies, want %d, or the read index fails", len(replies), cap(replies))
	}
	for i := range cap(replies) {
		if got, want := <-replies, fmt.Sprintf(":%d\r\n", i+1); got != want {
			t.Fatalf("INCR = %q, want %q", got, want)
		}
	}
	if w.ApplyTime() <= 0 {
		t.Errorf("ApplyTime = %d", w.ApplyTime())
	}
}

func TestChangesHaveTheirClientsName(t *testing.T) {
	w := startWriter(t, "")
	w.ask(sm.SemanticsCommand, fmt.Sprint(uint64(keyspace.SemanticsOfOrigins)))
	incr, done := simulate.Args("INCR", "n"), func([]byte, bool) {}
	w.SubmitFor("plain", 0, incr, done)
	w.SubmitEncoded("encoded", 10, func(b []byte) []byte { return sm.AppendCommand(b, 0, incr) }, done)
	w.SubmitGrowing("growing", 0, incr, 10, nil, done)
	w.ask("INCR", "n")
	history := w.ask("HISTORY", "n", "WHO")
	for _, name := range []string{"plain", "encoded", "growing"} {
		if strings.Count(history, name) != 1 {
			t.Errorf("HISTORY = %q, want one change by %s", history, name)
		}
	}
}

func TestLoweredLimitIsReachedWithoutWrites(t *testing.T) {
	const size = 10 << 10
	w := startWriter(t, "--maxmemory 8mb --maxmemory-policy allkeys-random")
	for i := range 200 {
		w.set(fmt.Sprint("k", i), size)
	}
	if w.EvictionDue() || w.Evict(nil) {
		t.Fatal("keys are evicted below the limit")
	}
	w.change("maxmemory", "1mb")
	if left := w.admission.headroomBytes.Load(); !w.EvictionDue() || left > 0 {
		t.Fatalf("no eviction is due, or %d bytes of headroom are left", left)
	}
	decided := make(chan struct{}, 1)
	for i := 0; i < 100 && w.Evict(func() { decided <- struct{}{} }); i++ {
		<-decided
	}
	if m, _ := w.memory(); w.EvictionDue() || m.Size() > 1<<20 || m.Size() < 1<<20-8*size {
		t.Errorf("the data take %d bytes, want just below 1 MB", m.Size())
	}
	if a := &w.admission; a.openReservations.Load() != 0 || a.inFlightBytes.Load() != 0 || a.evictingBytes != 0 {
		t.Errorf("%d reservations, %d bytes of writes and %d of evictions remain", a.openReservations.Load(), a.inFlightBytes.Load(),
			a.evictingBytes)
	}
}

func TestRemovedLimitEndsWaiting(t *testing.T) {
	w := startWriter(t, "--maxmemory 2mb --maxmemory-policy volatile-lru")
	w.Reserve(nil, 4<<20)
	w.wantDecision("with a write in flight", MustWait)
	if w.change("maxmemory", "0"); w.Evicts() || w.Reserve(nil, 1) != nil {
		t.Error("keys are still evicted")
	}
	w.wantDecision("without a limit", Admitted)
}

// TestAdmissionAtTheLimit: writes in flight may fill the free space exactly.
func TestAdmissionAtTheLimit(t *testing.T) {
	w := startWriter(t, "--maxmemory 2mb --maxmemory-policy volatile-lru")
	reservation := w.Reserve(nil, -w.measure(w.admission.limits.Load()).excess())
	w.wantDecision("at the limit", Admitted)
	w.Reserve(reservation, 1)
	w.wantDecision("one byte above it", MustWait)

	w.admission.release(reservation, false)
	w.ask("SET", "evictable", "v", "EX", "1000")
	w.Reserve(nil, w.measure(w.admission.limits.Load()).inFlightMax())
	w.wantDecision("a window above it, with a key to evict", Admitted)
	w.Reserve(nil, 1)
	w.wantDecision("one byte above that", MustWait)
}

func TestHistoryIsFreedBeforeKeys(t *testing.T) {
	const limit, keys = 256 << 10, 50
	for _, isPinned := range []bool{false, true} {
		w := startWriter(t, "--maxmemory 256kb --maxmemory-policy allkeys-random")
		if isPinned {
			w.Pin(1)
		}
		mset, exists := []string{"MSET"}, []string{"DEL"}
		for i := range keys {
			w.set(fmt.Sprint("lasting", i), 4000)
			mset, exists = append(mset, fmt.Sprint("hot", i), "v"), append(exists, fmt.Sprint("lasting", i))
		}
		for range 100 {
			w.ask(mset...)
			w.set("k", 1)
		}
		m, compacted := w.memory()
		pinned := w.PinnedBytes(m)
		if compacted <= 1 || m.HistoryBytes == 0 || pinned > limit/8 != isPinned || m.Size()-pinned > limit+limit/16 {
			t.Errorf("pinned %v: compacted to %d, with %d pinned bytes of %+v", isPinned, compacted, pinned, m)
		}
		if got := w.ask(exists...); got != fmt.Sprint(":", keys) {
			t.Errorf("pinned %v: %s of %d keys are left", isPinned, got, keys)
		}
	}
}

func TestValueThatNeverFits(t *testing.T) {
	w, table := &Writer{}, command.NewTable(command.Families()...)
	w.admission.limits.Store(&DataLimits{DataBytesMax: 3200, ResidentBytesMax: 3200})
	for _, c := range []struct {
		name      string
		size      int
		growth    int64
		neverFits bool
	}{{"SET", 3100, growthPerKey + 3101, false}, {"SET", 3101, growthPerKey + 3102, true}, {"DEL", 3101, 0, false}} {
		args := simulate.Args(c.name, "k", strings.Repeat("x", c.size))
		if spec := table.Lookup(args[0]); Growth(spec, args) != c.growth || w.NeverFits(spec, args) != c.neverFits {
			t.Errorf("%+v: Growth = %d, NeverFits = %v", c, Growth(spec, args), w.NeverFits(spec, args))
		}
	}
}

func TestOnlyTheLeaderEvictsTheWholeExcess(t *testing.T) {
	o := occupancy{usedBytes: 7400, limitBytes: 6400} // a window of 100
	for _, c := range []struct{ inFlight, leader, follower int64 }{{0, 1000, 100}, {30, 1030, 130}, {500, 1100, 600}} {
		if l, f := o.bytesToEvict(c.inFlight, true), o.bytesToEvict(c.inFlight, false); l != c.leader || f != c.follower {
			t.Errorf("got %d and %d, want %+v", l, f, c)
		}
	}
}

func TestVictimsAreSplitByDatabaseAndCount(t *testing.T) {
	for _, perDB := range []int{1, evictPerEntry - 1, evictPerEntry, evictPerEntry + 1} {
		var victims []keyspace.EvictionVictim
		for i := range 2 * perDB {
			victims = append(victims, keyspace.EvictionVictim{DB: uint32(i % 2), Key: []byte("victim" + strconv.Itoa(i))})
		}
		var got EvictionRequests
		got.addVictims(victims)
		want := 2 * ((perDB + evictPerEntry - 1) / evictPerEntry)
		if named := bytes.Count(got.encodedRequests, []byte("victim")); got.requestCount != want || named != len(victims) {
			t.Errorf("%d requests name %d keys, want %d and %d", got.requestCount, named, want, len(victims))
		}
	}
}

func TestBatchesFreeGarbageInProportion(t *testing.T) {
	w := &Writer{}
	for i, c := range []struct {
		garbage, changes int
		steps            []int // in changes
	}{
		{1, compactChangesMin - 1, nil},
		{1, 1, []int{compactChangesMin}},
		{1, compactChangesMin - 1, nil},
		{0, compactChangesMin, nil}, // and nothing is owed
		{1, 1, nil},
		{1, compactChangesMin - 1, []int{compactChangesMin}},
		{1, compactPerRequestMax, []int{compactPerRequestMax}},
		{1, compactPerRequestMax + 1, []int{compactPerRequestMax, 1}},
	} {
		w.garbageVersions.Store(int64(c.garbage))
		w.Changed(c.changes)
		w.Applied(1, 1, 1)
		var want []byte
		for _, changes := range c.steps {
			want = sm.AppendCommand(want, 0, CompactStep(compactPerChange*changes))
		}
		batch := &Batch{LocalState: new(sm.LocalBatch)}
		w.freeGarbage(batch)
		if !bytes.Equal(batch.EncodedRequests, want) || batch.RequestCount != len(c.steps) || len(batch.LocalState.Ops) != len(c.steps) {
			t.Errorf("batch %d has %q, want %q", i, batch.EncodedRequests, want)
		}
	}
}

func TestWritesFreeGarbage(t *testing.T) {
	w := startWriter(t, "")
	for range 10 {
		w.set("k", 1)
	}
	w.ask("COMPACT", "9")
	before := w.CountGarbage()
	w.changesPublished.Add(compactChangesMin)
	w.set("k", 1)
	if after := w.CountGarbage(); before == 0 || after != 0 {
		t.Errorf("%d versions of garbage before a write, and %d after it", before, after)
	}
}
