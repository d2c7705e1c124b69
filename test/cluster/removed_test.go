package cluster

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// awaitRemovedExit waits until a node has exited because an operator has removed it.
func (r *rig) awaitRemovedExit(n *Node) {
	r.t.Helper()
	process.Await(r.t, n.Name+" exits", func() bool {
		select {
		case <-n.Srv.Done():
			return true
		default:
			return false
		}
	})
	if log := n.Srv.Tail(); !strings.Contains(log, "this node was removed") {
		r.t.Errorf("%s has exited for another reason:\n%s", n.Name, log)
	}
	n.Kill()
}

func TestLocalMemberThatAnOperatorHasRemovedStaysOut(t *testing.T) {
	t.Parallel()
	r := formCacheVoters(t)
	voters := r.Nodes[:3]
	running, frozen, stopped, moved, resumed := r.startLocal(), r.startLocal(), r.startLocal(), r.startLocal(), r.startLocal()
	frozen.Pause()
	for _, n := range []*Node{stopped, moved, resumed} {
		n.Kill()
	}
	for i, n := range r.Nodes[3:] {
		r.expect(voters[i%3], "OK", "RAFT", "REMOVE", n.Addr())
	}
	frozen.Resume()
	r.must(errors.Join(stopped.Launch(), moved.ChangePort(), moved.Launch()))
	for _, n := range []*Node{running, frozen, stopped, moved} {
		r.awaitRemovedExit(n)
	}
	r.must(running.Launch())
	r.awaitRemovedExit(running)

	r.loseDisks(voters[1:]...) // the group gets a new ID
	for _, n := range voters[1:] {
		r.must(n.Launch("--initial-cluster", r.voterAddresses()))
	}
	r.untilContains(voters[1], "OK", "SET", "k", "v")
	r.must(resumed.Launch())
	r.awaitRemovedExit(resumed)

	r.must(errors.Join(os.RemoveAll(running.Dir), os.Mkdir(running.Dir, 0o700), running.Launch()))
	r.expectFirstValue(running, "k", "v")
	r.awaitLocals(voters[0], running)
}
