package replica

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// TestHandOverToOneThatApplies passes the leadership to a member that has not applied all entries
// that it knows to be committed. Elections by themselves take longer than the test.
func TestHandOverToOneThatApplies(t *testing.T) {
	slow := func(m *counting) Options {
		o := testOptions(t, m)
		o.TickInterval, o.HeartbeatTicks, o.ElectionTicks = 10*time.Millisecond, 5, 10_000
		return o
	}
	first := mustOpen(t, slow(newCounting()))
	m := newCounting()
	reached, proceed := make(chan struct{}), make(chan struct{})
	m.onApply = func(e Entry) {
		if string(e.Data) == "x" {
			close(reached)
			<-proceed
		}
	}
	o := slow(m)
	o.JoinGroupID = first.Cluster()
	second, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = second.Close() })
	introduce(first, second)
	addVoter(t, first, second.ID())
	// In one batch with the entry that hangs, the promotion would never take effect.
	process.Eventually(t, func() error {
		if role, _ := new(second.Membership()).Role(second.ID()); role != Voter {
			return ErrNotVoter
		}
		return nil
	})
	proposeAll(t, first, []string{"x"})
	await(t, reached)
	defer close(proceed)
	if err := first.Transfer(soon(t), second.ID()); err != nil {
		t.Fatal(err)
	}
}

// TestDiskTimeWithDeferredSyncs: most saves do not wait for the slow disk.
func TestDiskTimeWithDeferredSyncs(t *testing.T) {
	o := testOptions(t, newCounting())
	o.DeferSyncs, o.SyncDelay = true, 20*time.Millisecond
	r := mustOpen(t, o)
	r.StartDeferringSyncs()
	for end := r.SyncTimes().Count + diskSamplesMin; r.SyncTimes().Count < end || r.DiskTime() == 0; {
		proposeAll(t, r, []string{"x"})
	}
	if got := r.DiskTime(); got < o.SyncDelay {
		t.Errorf("DiskTime = %v, want at least %v", got, o.SyncDelay)
	}
}

func TestLeaderChangesAreLogged(t *testing.T) {
	for want, leader := range map[string]Leader{
		`has a leader" node=00000000000000ab term=3`: {Known: true, ID: 0xab, Term: 3},
		`has no leader" term=4`:                      {Term: 4},
	} {
		var log strings.Builder
		r := Replica{log: slog.New(slog.NewTextHandler(&log, nil))}
		if r.reportLeader(leader, nil); !strings.Contains(log.String(), want) {
			t.Errorf("for %+v the log says %q", leader, log.String())
		}
	}
}
