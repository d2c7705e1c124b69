package replica

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// TestStatsOfAGroup checks what INFO, the metrics and the alarms are made of.
func TestStatsOfAGroup(t *testing.T) {
	var membershipChanges, syncs atomic.Int64
	var announced atomic.Uint64
	g := openVoters(t, func(o *Options) {
		o.OnMembershipChange = func() { membershipChanges.Add(1) }
		o.OnLeaderChange = func(l Leader) {
			if l.IsSelf {
				announced.Store(l.ID)
			}
		}
	})
	first, second := g.replicas[0], g.replicas[1]
	first.OnSync(func(time.Duration) { syncs.Add(1) })
	process.Eventually(t, func() error {
		proposeAll(t, first, []string{"x"})
		in, out := second.Bytes()
		contact, _ := first.LastContact(second.ID())
		info := first.Info()
		stats := []int64{in, out, second.Messages(), int64(contact), int64(first.DiskTime()), int64(first.AckTimes(second.ID()).Median),
			syncs.Load(), membershipChanges.Load(), int64(info.FirstLogIndex), int64(info.LastLogIndex)}
		if slices.Min(stats) <= 0 || info.LastLogIndex != info.AppliedIndex || first.applyLag() != 0 {
			return fmt.Errorf("the stats are %v and %+v", stats, info)
		}
		return nil
	})
	if _, ok := first.LastContact(7); ok {
		t.Error("there was contact with a stranger")
	}
	for _, r := range g.replicas {
		done := make(chan error, 1)
		if r.ReadLocal(func(err error) { done <- err }); await(t, done) != nil {
			t.Error("a local read has failed")
		}
	}

	if err := first.TransferToAny(soon(t)); err != nil {
		t.Fatal(err)
	}
	process.Eventually(t, func() error {
		if l := first.Leader(); l.IsSelf || l.ID != announced.Load() || first.LeaderChanges() != 2 {
			return fmt.Errorf("after %d changes the leader is %+v, and %d was announced", first.LeaderChanges(), l, announced.Load())
		}
		return nil
	})
}

func TestReplayReturnsUncommittedEntries(t *testing.T) {
	g := openVoters(t, func(*Options) {})
	leader := g.replicas[0]
	proposeAll(t, leader, []string{"a"})
	mustClose(t, g.replicas[1])
	mustClose(t, g.replicas[2])
	leader.propose([]byte("b"), true, testTimeout, func(error) {})
	process.Eventually(t, func() error {
		if rest, err := leader.Replay(soon(t)); err != nil || len(rest) != 1 || string(rest[0].Data) != "b" {
			return fmt.Errorf("Replay = %v, %v", rest, err)
		}
		return nil
	})
}
