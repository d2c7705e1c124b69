package server

import (
	"slices"
	"testing"

	"github.com/redoubt-db/redoubt/test/process"
)

func TestNewcomerReplacesLostVoter(t *testing.T) {
	t.Parallel()
	nodes := openThree(t, "--replace-lost-voters", "5")
	lost := nodes[2].replica.ID()
	nodes[2].Close()
	newcomer := newGroupNode(t)
	if newcomer.open(t, "--join", nodes[0].addr()); t.Failed() {
		return
	}
	defer newcomer.Close()
	process.Await(t, "the newcomer votes in place of the lost member", func() bool {
		voters := nodes[0].replica.Membership().Voters
		if len(voters) < 3 {
			t.Fatalf("the group has shrunk to %x", voters)
		}
		return !slices.Contains(voters, lost) && slices.Contains(voters, newcomer.replica.ID())
	})
}
