package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// These tests say that a member serves only the current data of the group that it is meant for.

var cacheArgs = []string{"--resume-after-data-loss", "yes", "--read-consistency", "lease"}

func TestLocalMemberObeysAnEditedJoin(t *testing.T) {
	t.Parallel()
	r, other := form(t, 1, cacheArgs...), form(t, 1, cacheArgs...)
	first, second, local := r.Nodes[0], other.Nodes[0], r.startLocal()
	r.expect(first, "OK", "SET", "cache", "first")
	r.expect(second, "OK", "SET", "cache", "second")
	restartWith := func(join string) {
		r.must(errors.Join(local.Stop(startMax), local.Launch("--join", join)))
	}
	restartWith(second.Addr())
	r.expectFirstValue(local, "cache", "second")

	r.must(first.Stop(startMax))
	for range 2 { // a restart does not make it forget the edit
		restartWith(first.Addr())
		r.expectFirstValue(local, "cache", "second")
	}
	first.MustStart(t)
	r.untilContains(local, "first", "GET", "cache")
}

// Without the record in MEMBERS, this would look like an edit.
func TestLocalMemberIgnoresAStrangerInItsOldJoin(t *testing.T) {
	t.Parallel()
	r := form(t, 1, cacheArgs...)
	contact := r.startLocal()
	local := r.startLocal("--join", contact.Addr())
	r.expect(local, "OK", "SET", "cache", "own")
	r.loseDisks(contact)
	contact.Args = nil
	contact.MustStart(t)
	r.must(errors.Join(local.Stop(startMax), local.Launch()))
	r.expectFirstValue(local, "cache", "own")

	r.must(local.Stop(startMax))
	path := filepath.Join(local.Dir, "MEMBERS")
	text, err := os.ReadFile(path)
	ofRelease11, _, _ := strings.Cut(string(text), "join ")
	r.must(errors.Join(err, os.WriteFile(path, []byte(ofRelease11), 0o600), local.Launch()))
	r.expectFirstValue(local, "cache", "own")
	r.awaitWaitReason(local, "Another group answers")
}

// copyDisk returns a function that rolls a voter back to this moment.
func (r *rig) copyDisk(voter *Node) (rollBack func()) {
	saved := r.t.TempDir()
	r.must(errors.Join(voter.Stop(startMax), os.CopyFS(saved, os.DirFS(voter.Dir)), voter.Start()))
	return func() {
		r.loseDisks(voter)
		r.must(errors.Join(os.CopyFS(voter.Dir, os.DirFS(saved)), voter.Start()))
	}
}

func TestMembersNoticeRolledBackVoters(t *testing.T) {
	t.Parallel()
	for kind, args := range map[string][]string{"cache": cacheArgs, "store": nil} {
		t.Run(kind, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				r := form(t, 1, append([]string{"--ballast-size", "0"}, args...)...)
				voter := r.Nodes[0]
				local, stopped, learner := r.startLocal(), r.startLocal("--join", voter.Addr()), r.add()
				r.must(learner.Start("--join-as", "learner", "--join", voter.Addr()))
				rollBack := r.copyDisk(voter)
				unknown, stoppedUnknown := r.startLocal("--join", voter.Addr()), r.startLocal("--join", voter.Addr())
				c := r.dial(voter)
				for range 200 {
					c.Want("SET price lost", "OK")
				}
				r.must(errors.Join(r.SameState(), stopped.Stop(startMax), stoppedUnknown.Stop(startMax)))
				rollBack()
				r.untilContains(voter, "OK", "SET", "price", "new")
				r.must(errors.Join(stopped.Launch(), stoppedUnknown.Launch()))
				for _, n := range []*Node{local, stopped, learner, unknown, stoppedUnknown} {
					if kind == "store" && n == learner {
						r.expectIntactFiles(n)
						continue
					}
					r.expectFirstValue(n, "price", "new")
					aside, _ := filepath.Glob(n.Dir + "/set-aside-*/data/CURRENT")
					if keepsFiles := kind == "store" || n == learner; keepsFiles != (len(aside) == 1) {
						t.Errorf("%s has set aside %v", n.Name, aside)
					}
				}
			})
		})
	}
}

func (r *rig) expectIntactFiles(n *Node) {
	const reason = "writes that its group has lost"
	r.awaitWaitReason(n, reason)
	n.Kill()
	r.must(n.Launch())
	r.awaitWaitReason(n, reason)
	n.Kill()
	r.must(errors.Join(r.tool("recover", "--dir", n.Dir), n.ChangePort()))
	n.Args = nil
	n.MustStart(r.t)
	r.expectFirstValue(n, "price", "lost")
}

func TestJoiningMemberRefusesNoPassword(t *testing.T) {
	t.Parallel()
	r := form(t, 1)
	voter := r.Nodes[0]
	r.expect(voter, "OK", "ACL", "SETUSER", "shop", "on", ">secret", "+@all")
	n, proxy, err := r.AddDelayed()
	r.must(err)
	defer proxy.Close()
	restore := proxy.Cut()
	logins := []string{"AUTH shop secret", "HELLO 2 AUTH shop secret"}
	expectLoading := func() {
		for _, line := range logins {
			process.Eventually(t, func() error {
				reply, err := n.Do(strings.Fields(line)...)
				if reply.Kind == 0 {
					return fmt.Errorf("no reply: %w", err)
				}
				if !strings.HasPrefix(reply.Text, "LOADING") {
					t.Errorf("%s = %s, want LOADING", line, reply)
				}
				return nil
			})
		}
	}
	voter.Pause()
	r.must(n.Launch("--join-as", "local", "--join", voter.Addr(), "--masteruser", "default", "--masterauth", "any"))
	expectLoading() // it has not found its group
	n.Kill()
	voter.Resume()
	r.must(n.Launch("--join-as", "local", "--join", voter.Addr()))
	r.awaitLocals(voter, n)
	expectLoading() // it waits for its copy
	r.refused(n, "without any password configured", "AUTH", "needless")
	restore()
	r.expectFirstValue(n, "k", "")
	r.dial(n).Match("AUTH shop wrong", "WRONGPASS.*", logins[0], "OK")
}

func TestRemovedLocalMemberOfAStoreJoinsDespiteDamage(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		r := form(t, 1, "--ballast-size", "0", "--replace-lost-voters", "3")
		voter := r.Nodes[0]
		r.expect(voter, "OK", "SET", "k", "v")
		local := r.startLocal("--auto-repair", "no")
		for _, pattern := range []string{"data/CURRENT", "data/*/*.sst", "raft/node/*/log/*"} {
			r.must(local.Stop(startMax))
			r.awaitLocals(voter)
			paths, _ := filepath.Glob(filepath.Join(local.Dir, pattern))
			if len(paths) == 0 {
				t.Fatalf("there is no %s", pattern)
			}
			for _, path := range paths {
				text, err := os.ReadFile(path)
				r.must(errors.Join(err, os.WriteFile(path, make([]byte, len(text)), 0o600)))
			}
			r.must(local.Launch())
			r.expectFirstValue(local, "k", "v")
		}
	})
}

func TestLocalMemberOfAStoreFollowsItsJoinToAnotherShard(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, "--ballast-size", "0")
	local := r.add()
	for _, shard := range []*Node{one, two} {
		r.must(local.Start("--join-as", "local", "--join", shard.Addr()))
		r.awaitLocals(shard, local)
		r.expectFirstValue(local, "a", "1")
		r.must(local.Stop(startMax))
	}
}

// The leader ends its pause between failed copies when a member reports more space.
func TestRunningStoreReportsItsDiskSpace(t *testing.T) {
	t.Parallel()
	r := form(t, 1, "--ballast-size", "0")
	r.untilReply(r.Nodes[0], []string{"INFO", "server"}, `uptime_in_seconds:[2-9]`)
	r.untilReply(r.Nodes[0], []string{"RAFT", "HELLO"}, `space [1-9]`)
}
