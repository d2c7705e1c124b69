package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"
)

func awaitSleep(t *testing.T, r *Replica) {
	t.Helper()
	until(t, func() error {
		if !r.ticker.sleeping.Load() {
			return errors.New("an idle node still ticks")
		}
		return nil
	})
}

// TestIdleNodeStopsTicking checks that a single node stops its ticks, and needs nothing but a
// request to write again, or to send heartbeats to a new member.
func TestIdleNodeStopsTicking(t *testing.T) {
	g := newGroup(t)
	r := g.replicas[0]
	if err := readNow(t, r); err != nil {
		t.Fatal(err)
	}
	awaitSleep(t, r)
	proposeAll(t, r, []string{"a"})
	awaitSleep(t, r)
	count := r.ticker.count.Load()
	until(t, func() error {
		if r.ticker.count.Load() == count {
			return errors.New("no tick corrects the clock of a sleeping node")
		}
		return nil
	})
	awaitLog(t, g.join(0), g.machines[1], []string{"a"})
	if r.ticker.sleeping.Load() {
		t.Error("a leader with a learner does not tick")
	}
}

// TestIdleNodeIsElectedAgain checks that a single node ticks while it is not the leader. No request
// would wake it, since batches wait for a leader.
func TestIdleNodeIsElectedAgain(t *testing.T) {
	r := newGroup(t).replicas[0]
	if err := readNow(t, r); err != nil {
		t.Fatal(err)
	}
	awaitSleep(t, r)
	term := r.Leader().Term + 1
	messages, _ := messageQueue(r.nodeUser)
	messages.Add(raftpb.Message{Type: raftpb.NoOP, ShardID: shardID, From: r.ID() + 1, To: r.ID(), Term: term}) // it gets no response
	until(t, func() error {
		if l := r.Leader(); !l.IsSelf || l.Term <= term {
			return errors.New("the node has stepped down, and starts no election")
		}
		return nil
	})
}

// TestTimeoutsCountOurTicks checks that dragonboat gives up a request that is never answered.
func TestTimeoutsCountOurTicks(t *testing.T) {
	g := newGroup(t)
	r := g.replicas[0]
	o := testOptions(t, newCounting())
	o.JoinGroupID = r.Cluster()
	second, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	g.add(second, nil, o)
	addVoter(t, r, second.ID())
	mustClose(t, second)
	state, err := r.submitProposal([]byte("a"), false, 20*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	// On a busy machine the leader may have stepped down already.
	if result := await(t, state.AppliedC()); !result.Timeout() && !result.Dropped() {
		t.Errorf("a proposal without a quorum has the result %+v", result)
	}
}
