package replica

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// manualSyncer completes a sync when the test says so, or when a caller waits for it.
type manualSyncer struct {
	begun chan struct{}
	ended atomic.Bool
}

func (s *manualSyncer) Begin(any) error {
	s.ended.Store(false)
	s.begun <- struct{}{}
	return nil
}

func (s *manualSyncer) BeginWrite(f any, _ []byte, _ int64) error { return s.Begin(f) }

func (s *manualSyncer) Ended(wait bool) (bool, error) { return wait || s.ended.Load(), nil }

// TestUnsyncedIsWhatIsApplied: while one batch is applied the next may be synced already. The
// replies of the first do not wait for that.
func TestUnsyncedIsWhatIsApplied(t *testing.T) {
	m := newCounting()
	given, done := make(chan string), make(chan struct{})
	m.onApply = func(e Entry) {
		if s := string(e.Data); s == "first" || s == "second" {
			given <- s
			<-done
		}
	}
	o := testOptions(t, m)
	r := mustOpen(t, o)
	defer mustClose(t, r)
	if err := readNow(t, r); err != nil {
		t.Fatal(err)
	}
	s := &manualSyncer{begun: make(chan struct{}, 1)}
	if err := r.SetBackgroundSyncer(s, 1); err != nil {
		t.Fatal(err)
	}
	r.setProposalSize(1)
	state := func(what string, under, writing bool) (sync uint64) {
		t.Helper()
		sync, got := r.Unsynced()
		if got != under || r.syncInProgress() != writing {
			t.Errorf("%s: unsynced is %v, a sync is under way %v; want %v, %v", what, got, r.syncInProgress(), under, writing)
		}
		return sync
	}
	end := func(sync uint64) {
		t.Helper()
		s.ended.Store(true)
		r.ReapSync()
		if !r.Synced(sync) {
			t.Errorf("sync %d has not ended", sync)
		}
	}
	ends := make(chan error, 2)
	propose := func(data string) { r.propose([]byte(data), false, 10*time.Second, func(err error) { ends <- err }) }

	propose("first")
	<-s.begun
	<-given
	end(state("first is applied and synced", true, true))
	state("first is applied", false, false)
	propose("second")
	<-s.begun
	process.Await(t, "the second sync is recorded", r.syncInProgress)
	state("first is applied, second synced", false, true)
	done <- struct{}{}
	<-given
	end(state("second is applied and synced", true, true))
	state("second is applied", false, false)
	done <- struct{}{}
	for range 2 {
		if err := <-ends; err != nil {
			t.Error(err)
		}
	}
	if err := r.SetBackgroundSyncer(nil, 0); err != nil {
		t.Fatal(err)
	}
}
