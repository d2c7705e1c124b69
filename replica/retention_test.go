package replica

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// slowSender calls a function after it has pinned the state for a snapshot, before it sends it.
type slowSender struct {
	*counting
	meanwhile func()
}

func (s slowSender) Prepare() (SnapshotSource, error) {
	source, err := s.counting.Prepare()
	return slowSource{source, s.meanwhile}, err
}

type slowSource struct {
	SnapshotSource
	meanwhile func()
}

func (s slowSource) WriteTo(w io.Writer, stop <-chan struct{}) error {
	s.meanwhile()
	return s.SnapshotSource.WriteTo(w, stop)
}

// slowRecovery calls a function while it installs a snapshot.
type slowRecovery struct {
	*counting
	meanwhile func()
	recovered atomic.Int64
}

func (s *slowRecovery) Recover(r io.Reader, stop <-chan struct{}) error {
	s.recovered.Add(1)
	s.meanwhile()
	return s.counting.Recover(r, stop)
}

// TestOneSnapshotIsEnough takes so long to send and to install a snapshot that the log is truncated
// many times in the meantime. The entries that the member needs next must still be there. Otherwise
// it would need one snapshot after another.
func TestOneSnapshotIsEnough(t *testing.T) {
	begun, proceed := make(chan struct{}), make(chan struct{})
	pause := func() {
		select {
		case begun <- struct{}{}:
			<-proceed
		case <-t.Context().Done():
		}
	}
	defer close(proceed)
	o := testOptions(t, slowSender{newCounting(), pause})
	o.CompactAfterBytes, o.RetainedLogBytesMax = 1<<20, 1<<20
	r := mustOpen(t, o)
	written := 0
	write := func() { // writes until the log was truncated several times, or would have been
		for range 100 { // Raft drops proposals while some dozens wait to be applied
			proposeAll(t, r, []string{strings.Repeat("x", 64<<10)})
			written++
		}
		process.Eventually(t, func() error {
			r.compactor.mu.Lock()
			defer r.compactor.mu.Unlock()
			if r.compactor.wakeSent {
				return errors.New("the log is being cut")
			}
			return nil
		})
	}
	write()
	awaitFirst(t, r, 4)

	m := &slowRecovery{counting: newCounting(), meanwhile: pause}
	r2 := openJoiner(t, r, testOptions(t, m))
	if err := r.AddLearner(soon(t), r2.ID()); err != nil {
		t.Fatal(err)
	}
	pauses := 0
	process.Eventually(t, func() error {
		select {
		case <-begun:
			if pauses++; pauses <= 2 {
				write()
			}
			proceed <- struct{}{}
		default:
		}
		if got := len(m.log()); got < written {
			return fmt.Errorf("it has applied %d entries of %d", got, written)
		}
		return nil
	})
	if got := m.recovered.Load(); got != 1 {
		t.Errorf("it took %d snapshots", got)
	}
}

// openWithSilentLearner returns a leader, and a learner that was given a snapshot and never answers
// again.
func openWithSilentLearner(t *testing.T) (r *Replica, learner uint64) {
	t.Helper()
	o := testOptions(t, newCounting())
	o.RetainedLogBytesMax, learner = 1, 7
	r = mustOpen(t, o)
	r.SetAddress(learner, freeAddress(t))
	if err := r.AddLearner(soon(t), learner); err != nil {
		t.Fatal(err)
	}
	return r, learner
}

// TestRetentionEnds: the log is no longer kept for a member that was removed, when the node does
// not lead any more, or when the disk is filling up.
func TestRetentionEnds(t *testing.T) {
	r, learner := openWithSilentLearner(t)
	c := r.compactor
	for _, x := range []struct {
		what     string
		then     func() error
		retained bool
	}{
		{"all is well", func() error { return nil }, true},
		{"the disk is nearly full", func() error { c.freeDiskBytes = func() uint64 { return 10 << 20 }; return nil }, false},
		{"the disk has room", func() error { c.freeDiskBytes = func() uint64 { return 20 << 20 }; return nil }, true},
		{"another one leads", func() error { r.leader.Store(&Leader{ID: learner, Known: true}); return nil }, false},
		{"it leads again", func() error { r.leader.Store(&Leader{ID: r.ID(), Known: true, IsSelf: true}); return nil }, true},
		{"it is removed", func() error { return r.Remove(soon(t), learner) }, false},
	} {
		c.retainFor(learner)
		from := r.Applied()
		proposeAll(t, r, []string{strings.Repeat("x", 2<<20), strings.Repeat("x", 2<<20), strings.Repeat("x", 2<<20)})
		if err := x.then(); err != nil {
			t.Fatal(err)
		}
		if cut := c.trimIndex(r.Applied(), c.firstNeededIndex()); cut <= from != x.retained {
			t.Errorf("%s: the log is cut up to %d, and the member has %d", x.what, cut, from)
		}
	}
}

// TestSnapshotEndsRetention: an operator's compaction also removes entries that a member needs,
// even if nothing was applied since the last one.
func TestSnapshotEndsRetention(t *testing.T) {
	r, learner := openWithSilentLearner(t)
	c := r.compactor
	c.retainFor(learner)
	proposeAll(t, r, []string{strings.Repeat("x", 2<<20), strings.Repeat("x", 2<<20), strings.Repeat("x", 2<<20)})
	c.wake <- struct{}{}
	process.Eventually(t, func() error {
		if c.grown() {
			return errors.New("the log was not compacted")
		}
		return nil
	})
	retained := r.Info().FirstLogIndex
	if err := r.Snapshot(); err != nil || retained != 1 || r.Info().FirstLogIndex < 3 {
		t.Errorf("Snapshot = %v; the log began at %d, and now at %d", err, retained, r.Info().FirstLogIndex)
	}
}

func TestFailedSnapshotRetainsNoLog(t *testing.T) {
	r, learner := openWithSilentLearner(t)
	r.compactor.retainFor(learner)
	r.lock()
	r.startSnapshot(learner)
	r.unlock()
	process.Await(t, "the log is released", func() bool { return r.compactor.firstNeededIndex() > r.Applied() })
}
