package replica

import (
	"testing"

	"github.com/redoubt-db/redoubt/internal/nodeid"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

func TestLeaderTakesNoProposalsOfFormerMembers(t *testing.T) {
	g := openVoters(t, func(*Options) {})
	leader, member, removed := g.replicas[0], g.replicas[1].ID(), g.replicas[2].ID()
	if err := leader.Remove(soon(t), removed); err != nil {
		t.Fatal(err)
	}
	for sender, want := range map[uint64]uint64{member: 1, removed: 0, nodeid.Local(7): 0} {
		before := leader.Info().LastLogIndex
		entry := raftmsg.Entry{Data: raftmsg.CommandData(1, sender, []byte("y"))}
		leader.receive([]raftmsg.Message{{Type: raftmsg.Propose, From: sender, To: leader.ID(), Entries: []raftmsg.Entry{entry}}})
		if err := proposeNow(t, leader, "x"); err != nil {
			t.Fatal(err)
		}
		if got := leader.Info().LastLogIndex - before - 1; got != want {
			t.Errorf("the log has %d entries of node %x, want %d", got, sender, want)
		}
	}
}
