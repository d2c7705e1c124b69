package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// awaitReplyWithLogin waits until a command's reply has a text, at a group with a password.
func (r *rig) awaitReplyWithLogin(n *Node, line, text string, count int) {
	r.t.Helper()
	process.Eventually(r.t, func() error {
		c, err := wire.DialFor(r.t, n.Addr(), talk.Timeout)
		if err != nil {
			return err
		}
		defer c.Close()
		_, _ = c.Do("AUTH", "main")
		if reply, _ := c.Do(strings.Fields(line)...); strings.Count(talk.Flat(reply), text) != count {
			return fmt.Errorf("%s: %s = %s", n.Name, line, reply)
		}
		return nil
	})
}

// TestEmptiedMembersWithLoginsOfTheirOwnComeBack: no node without data knows the login of another
// one, whether it waits with closed files or has begun to join the old group.
func TestEmptiedMembersWithLoginsOfTheirOwnComeBack(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"a cache whose members wait", "a cache whose members join", "a recovered store"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulate(t, func(t *testing.T) {
				isStore := strings.Contains(name, "store")
				r := newRig(t, "--resume-after-data-loss", map[bool]string{true: "no", false: "yes"}[isStore], "--election-timeout", "2000")
				survivor := r.add()
				survivor.Args = []string{"--requirepass", "main"}
				for i := range 3 {
					user, password := fmt.Sprint("host", i), fmt.Sprint("secret", i)
					survivor.Args = append(survivor.Args, "--user", user, "on", ">"+password, "+raft|hello", "+raft|add")
					n := survivor
					if i > 0 {
						n = r.add()
						n.Args = []string{"--join", survivor.Addr()}
					}
					n.Args = append(n.Args, "--join-user", user, "--join-password", password)
				}
				for _, n := range r.Nodes {
					r.must(n.Launch())
				}
				r.awaitReplyWithLogin(survivor, "RAFT MEMBERS", "role voter", 3)
				r.awaitReplyWithLogin(survivor, "RAFT TRANSFER "+survivor.Addr(), "OK", 1)
				r.awaitReplyWithLogin(survivor, "SET k kept", "OK", 1)
				lost := r.Nodes[1:]
				r.loseDisks(lost...)
				if strings.HasSuffix(name, "wait") {
					survivor.Kill()
					r.must(survivor.Launch())
				}
				for _, n := range lost {
					r.must(n.Launch())
				}
				if isStore {
					for _, n := range lost {
						process.Await(t, n.Name+" joins or waits", func() bool { return strings.Contains(n.Srv.Tail(), "This node waits") })
					}
					survivor.Kill()
					r.must(errors.Join(r.tool("recover", "--dir", survivor.Dir), survivor.Launch()))
				}
				for _, n := range lost {
					r.awaitReplyWithLogin(n, "GET k", "kept", 1)
				}
			})
		})
	}
}

// copyDiskWithoutKey returns a function that rolls a stopped voter back to this moment, as if its
// group had no key yet.
func (r *rig) copyDiskWithoutKey(voter *Node) (rollBack func()) {
	saved := r.t.TempDir()
	r.must(errors.Join(voter.Stop(startMax), os.CopyFS(saved, os.DirFS(voter.Dir)), voter.Start()))
	path := filepath.Join(saved, "raft", "identity")
	text, err := os.ReadFile(path)
	r.must(err)
	r.must(os.WriteFile(path, []byte("redoubt-node 1\n"+strings.Join(strings.SplitAfter(string(text), "\n")[1:4], "")), 0o600))
	return func() {
		r.loseDisks(voter)
		r.must(errors.Join(os.CopyFS(voter.Dir, os.DirFS(saved)), voter.Launch()))
	}
}

func (r *rig) awaitRequiredKey(nodes ...*Node) {
	r.t.Helper()
	for _, n := range nodes {
		r.untilContains(n, "key required", "RAFT", "INFO")
	}
}

// TestVoterWithoutTheKeyCompletesAQuorum: the member that has the key is still starting.
func TestVoterWithoutTheKeyCompletesAQuorum(t *testing.T) {
	t.Parallel()
	r := form(t, 3)
	intact, old, dead := r.Nodes[0], r.Nodes[1], r.Nodes[2]
	rollBack := r.copyDiskWithoutKey(old)
	r.untilContains(intact, "OK", "SET", "k", "later")
	dead.Kill()
	intact.Kill()
	rollBack()
	r.must(intact.Launch())
	r.expectFirstValue(old, "k", "later")
	r.awaitRequiredKey(old)

	request := "RAFT HELLO key " + r.nodeID(old)
	r.dial(intact).Match("ACL SETUSER viewer on nopass +raft|hello", "OK", request, "LOADING .*", "AUTH viewer any", "OK",
		request, "NOPERM .*")
}

func TestMembersWithTheKeyFollowVotersWithoutIt(t *testing.T) {
	t.Parallel()
	for _, role := range []string{"local", "learner"} {
		for kind, args := range map[string][]string{"cache": cacheArgs, "store": nil} {
			t.Run(role+" of a "+kind, func(t *testing.T) {
				t.Parallel()
				simulate(t, func(t *testing.T) {
					r := form(t, 1, append([]string{"--ballast-size", "0"}, args...)...)
					voter, member := r.Nodes[0], r.add()
					r.must(member.Start("--join-as", role, "--join", voter.Addr()))
					rollBack := r.copyDiskWithoutKey(voter)
					c := r.dial(voter)
					for range 200 {
						c.Want("SET price lost", "OK")
					}
					r.must(r.SameState())
					rollBack()
					r.untilContains(voter, "OK", "SET", "price", "new")
					r.awaitRequiredKey(voter)
					if kind == "store" && role == "learner" {
						r.awaitWaitReason(member, "writes that its group has lost")
						return
					}
					r.expectFirstValue(member, "price", "new")
					aside, _ := filepath.Glob(member.Dir + "/set-aside-*/data/CURRENT")
					if keepsFiles := kind == "store" || role == "learner"; keepsFiles != (len(aside) == 1) {
						t.Errorf("%s has set aside %v", member.Name, aside)
					}
				})
			})
		}
	}
}

func TestWaitingNodeOutlastsManyClients(t *testing.T) {
	t.Parallel()
	const descriptors = 400
	r := newRig(t)
	first, second := r.add(), r.add()
	r.Args = []string{"--initial-cluster", first.Addr() + "," + second.Addr()}
	first.Prefix = fmt.Sprintf("prlimit --nofile=%d:%[1]d", descriptors)
	r.must(first.Launch())
	r.untilContains(first, "LOADING", "PING")
	for range descriptors + 50 {
		wire.MustDial(t, first.Addr())
	}
	r.untilContains(first, "no answer from "+second.Addr()+" (connect: connection refused)", "PING")
	r.must(second.Start())
	if log := first.Srv.Tail(); strings.Contains(log, "too many open files") {
		t.Errorf("idle clients have used up the descriptors:\n%s", log)
	}
}
