package commit

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// testWriter is the Writer of a single node without maintenance, so only writes evict and compact.
type testWriter struct {
	*Writer
	t *testing.T
}

type raftMachine struct{ *sm.Machine }

func (m raftMachine) Prepare() (replica.SnapshotSource, error) { return m.Machine.Prepare() }

// startWriter calls the functions in adjust before it opens the machine.
func startWriter(t *testing.T, options string, adjust ...func(*Writer, *sm.Options)) testWriter {
	set, address := talk.Configure(t, strings.Fields(options+" --write-timeout 60000")...)
	log, dir := slog.New(slog.DiscardHandler), t.TempDir()
	w := New(Options{Conf: set, Log: log, Clock: members.NewClock(nil), ReserveLogSpace: func(int) {}})
	w.DeliverReplies = func(local *sm.LocalBatch, _ resp.Value) { w.Recycle(local) }
	started := make(chan struct{})
	o := sm.Options{
		CommandTable: command.NewTable(command.Families()...), FindLocalBatch: w.Local, OnBatchApplied: w.Applied,
		OnIncarnation: func(node, nonce, incarnation uint64) {
			<-started
			w.Incarnated(node, nonce, incarnation)
		},
		AccessTracking: &w.AccessTracking,
	}
	for _, f := range adjust {
		f(w, &o)
	}
	m := sm.New(o)
	r, err := replica.Open(replica.Options{
		RaftDir: filepath.Join(dir, "raft"), MachineDir: filepath.Join(dir, "data"), AdvertisedAddress: address,
		Machine: raftMachine{m}, Logger: log, OnFatal: func(reason string) { t.Error(reason) },
		DeferSyncs: set.String("durability") == "replicated", PageCacheID: func(string) string { return "boot" },
	})
	if err != nil {
		t.Fatal(err)
	}
	w.Start(m, r)
	close(started)
	t.Cleanup(func() {
		w.Batcher.Close()
		r.Close()
		w.Close()
	})
	<-w.Batcher.Ready()
	return testWriter{w, t}
}

// set writes a value of that size, and evicts for it.
func (w testWriter) set(key string, size int) {
	w.t.Helper()
	replies := make(chan string, 1)
	w.SubmitGrowing("", 0, simulate.Args("SET", key, strings.Repeat("x", size)), int64(size), nil, func(reply []byte, _ bool) {
		replies <- string(reply)
	})
	if reply := <-replies; reply != "+OK\r\n" {
		w.t.Fatalf("SET %s = %q", key, reply)
	}
	process.Await(w.t, "the reservation is released", func() bool { return w.admission.openReservations.Load() == 0 })
}

func (w testWriter) wantDecision(when string, want AdmissionDecision) {
	w.t.Helper()
	w.admission.headroomBytes.Store(0) // so that the data is measured
	if got := w.CheckAdmission(1); got != want {
		w.t.Errorf("%s: decision %d, want %d", when, got, want)
	}
}

func TestWritesEvictForThemselves(t *testing.T) {
	const size = 100 << 10
	w := startWriter(t, "--maxmemory 2mb --maxmemory-policy allkeys-random")
	for i := range 40 {
		w.wantDecision("with keys to evict", Admitted)
		w.set(fmt.Sprint("k", i), size)
		if excess := w.measure(w.admission.limits.Load()).excess(); excess > 2*size || i > 20 && excess < -3*size {
			t.Fatalf("after %d writes the data exceeds its limit by %d bytes", i+1, excess)
		}
	}
}

func TestWritesWaitForThoseInFlight(t *testing.T) {
	w := startWriter(t, "--maxmemory 2mb --maxmemory-policy volatile-lru") // no key can be evicted
	for _, afterwards := range []AdmissionDecision{Admitted, Refused} {
		w.set(fmt.Sprint("k", afterwards), 1200<<10)
		inFlight := w.Reserve(nil, 1<<20)
		w.wantDecision("with a write in flight", MustWait)
		w.admission.release(inFlight, false)
		w.wantDecision("after that write has added nothing", afterwards)
	}
}

func TestCacheRetainsPinnedHistoryOnDisk(t *testing.T) {
	m := simulate.NewStandalone(t)
	for i := range 20 {
		m.Do("SET", "k", strings.Repeat("x", 64<<10+i))
	}
	w := &Writer{}
	w.admission.historyDiskBytesMax = 128 << 10
	store := m.Space().Store
	w.SetPinned(NothingPinned)
	for _, c := range []struct{ pin, want uint64 }{{9, 9}, {5, 5}, {7, 5}, {store.Compacted(), 0}} {
		var got, want EvictionRequests
		if c.want > 0 {
			want.addCompaction(c.want)
		}
		w.Pin(c.pin)
		if w.compactDiskHistory(&got, store); !bytes.Equal(got.encodedRequests, want.encodedRequests) {
			t.Errorf("after a pin at %d the cache proposes %q, want %q", c.pin, got.encodedRequests, want.encodedRequests)
		}
	}
}

func TestEachGuardRefusesGrowth(t *testing.T) {
	var g GrowthGuard
	for want, flag := range map[string]*atomic.Bool{
		"OOM": &g.OverMaxMemory, "free-space-reserve": &g.DiskSpaceLow, "quota-bytes": &g.OverQuota,
		"READONLY": &g.ForeignAlarmRaised, "quorum": &g.QuorumDiskFull,
	} {
		if flag.Store(true); !strings.Contains(string(g.Refusal().Text()), want) {
			t.Errorf("the refusal is %q, want %q in it", g.Refusal().Text(), want)
		}
		if flag.Store(false); !g.Refusal().IsNone() {
			t.Errorf("%q remains", g.Refusal().Text())
		}
	}
}

func TestRequestsOfClosedWriterAreNotApplied(t *testing.T) {
	w := startWriter(t, "")
	w.set("k", 1)
	_, askErr := w.Ask(simulate.Args("INCR", "k"))
	for _, err := range []error{askErr, w.Await(0, simulate.Args("INCR", "k")...)} {
		if err == nil || !strings.Contains(err.Error(), "not an integer") {
			t.Errorf("INCR of a text: %v", err)
		}
	}
	w.Batcher.Close()
	_, askErr = w.Ask(simulate.Args("DEL", "k"))
	for _, err := range []error{askErr, w.Tick()} {
		if !errors.Is(err, ErrUndecided) || !bytes.Equal(ErrorReply(err).Text(), NoQuorum.Text()) {
			t.Errorf("after Close: %v, with the reply %q", err, ErrorReply(err).Text())
		}
	}
}

// The limits may be removed, or a snapshot may be loaded, just after a caller has asked Evicts.
func TestAdmissionWithoutLimitsOrState(t *testing.T) {
	w := testWriter{&Writer{machine: sm.New(sm.Options{CommandTable: command.NewTable()})}, t}
	w.wantDecision("without limits", Admitted)
	w.admission.limits.Store(&DataLimits{DataBytesMax: 1 << 20, ResidentBytesMax: 1 << 20})
	w.wantDecision("without state", Admitted)
	if got := w.PlanEvictions(w.Reserve(nil, 2<<20), 1); got.requestCount > 0 {
		t.Errorf("without state the cache proposes %q", got.encodedRequests)
	}
}

func TestPinnedHistoryFitsMemory(t *testing.T) {
	const limit = 1 << 30
	for memory, want := range map[int64]int64{0: limit / pinnedShare, limit - 100: 0, limit + 100: 50, 4 * limit: limit / pinnedShare} {
		if got := (&Writer{memoryLimitBytes: memory}).pinnedBytesMax(limit); got != want {
			t.Errorf("with %d bytes of memory %d may be pinned, want %d", memory, got, want)
		}
	}
}

// History without versions gives 0/0, and the conversion of NaN to an integer differs between CPUs.
func TestRatioOfNothing(t *testing.T) {
	if got := ratio(0, 0); got != 0 {
		t.Errorf("ratio(0, 0) = %v", got)
	}
}
