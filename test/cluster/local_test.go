package cluster

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/internal/nodeid"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// formCacheVoters starts three voters with dist/cache.conf.
func formCacheVoters(t *testing.T, args ...string) *rig {
	t.Helper()
	return form(t, 3, cacheVoterArgs(args...)...)
}

func cacheVoterArgs(args ...string) []string {
	file, _ := filepath.Abs("../../dist/cache.conf")
	common := []string{"--include", file, "--shutdown-delay", "0", "--sentinel-port", "0", "--metrics-port", "0", "--ballast-size", "0"}
	return append(common, args...)
}

// addLocal prepares a member with dist/local.conf.
func (r *rig) addLocal(args ...string) *Node {
	file, _ := filepath.Abs("../../dist/local.conf")
	n := r.add()
	n.Args = append([]string{"--include", file, "--unixsocket", "socket", "--join", r.voterAddresses()}, args...)
	return n
}

func (r *rig) startLocal(args ...string) *Node {
	r.t.Helper()
	n := r.addLocal(args...)
	n.MustStart(r.t)
	return n
}

func (r *rig) voterAddresses() string {
	var list []string
	for _, n := range r.Nodes[:min(3, len(r.Nodes)-1)] {
		list = append(list, n.Addr())
	}
	return strings.Join(list, ",")
}

// awaitLocals waits until a node lists exactly these local members, and knows that they answer.
func (r *rig) awaitLocals(at *Node, locals ...*Node) {
	r.t.Helper()
	want := map[string]bool{}
	for _, n := range locals {
		want[n.Addr()] = true
	}
	process.Eventually(r.t, func() error {
		members, err := at.Members()
		got := map[string]bool{}
		for _, m := range members {
			if m["role"] == "local" {
				got[m["client"]] = m["heard-ms"] != "-1"
			}
		}
		if err != nil || !maps.Equal(got, want) {
			return fmt.Errorf("%s has the local members %v, want %v: %v", at.Name, got, want, err)
		}
		return nil
	})
}

// expectFirstValue checks the first reply to GET that is no error.
func (r *rig) expectFirstValue(n *Node, key, want string) {
	r.t.Helper()
	process.Eventually(r.t, func() error {
		reply, err := n.Do("GET", key)
		if err == nil && reply.Text != want {
			r.t.Errorf("%s: GET %s = %s, want %q", n.Name, key, reply, want)
		}
		return err
	})
}

func (r *rig) awaitWaitReason(n *Node, words string) {
	r.t.Helper()
	process.Await(r.t, n.Name+" logs "+words, func() bool { return strings.Contains(n.Srv.Tail(), words) })
}

func TestLocalMemberIsSeenOnlyByItsClientsAndOperators(t *testing.T) {
	t.Parallel()
	r := formCacheVoters(t, "--maxmemory", "64mb")
	local := r.startLocal()
	r.role(local, "local")
	r.dial(local).Match("SET k v", "OK", "ROLE", "<master .*", "WAIT 9 0", "3")
	for _, voter := range r.Nodes[:3] {
		r.awaitLocals(voter, local)
		r.dial(voter).Match("SET k v", "OK", "WAIT 9 0", "2")
		for _, line := range []string{"INFO replication", "ROLE", "CLUSTER NODES"} {
			if reply := r.dial(voter).Run(line); regexp.MustCompile(fmt.Sprintf(`\b%d\b`, local.Port)).MatchString(reply) {
				t.Errorf("%s announces the local member: %s", line, reply)
			}
		}
	}
	r.refused(r.Nodes[0], "never votes", "RAFT", "PROMOTE", local.Addr())
	r.refused(r.Nodes[0], "never votes", "RAFT", "TRANSFER", local.Addr())

	id := r.nodeID(local)
	local.Kill()
	r.must(local.Start("--maxmemory", "1mb", "--quota-bytes", "1", "--requirepass", "own", "--user", "intruder", "on", "nopass"))
	if r.nodeID(local) != id {
		t.Error("the local member has copied the data again after a restart")
	}
	r.awaitLocals(r.Nodes[0], local)
	for _, n := range r.Nodes {
		r.dial(n).Match("SET k w", "OK", "CONFIG GET maxmemory", "<maxmemory 67108864>", "ACL USERS", "<default>")
	}
}

func TestLocalMemberLeavesNoTraceAndComesBack(t *testing.T) {
	t.Parallel()
	r := formCacheVoters(t, "--replace-lost-voters", "7") // a voter would be LOST before that
	voter, frozen, killed := r.Nodes[0], r.startLocal(), r.startLocal()
	r.expect(killed, "OK", "SET", "k", "old")
	ids := []string{r.nodeID(frozen), r.nodeID(killed)}
	frozen.Pause()
	killed.Kill()
	r.awaitLocals(voter)
	r.expect(voter, "OK", "SET", "k", "new")
	for _, id := range ids {
		number, _ := strconv.ParseUint(id, 16, 64)
		if hello := r.dial(voter).Run("RAFT HELLO"); strings.Contains(hello, fmt.Sprint(number)) {
			t.Errorf("the group still has a record of %d: %s", number, hello)
		}
		if line := regexp.MustCompile("Alarm.*" + id).FindString(voter.Srv.Tail()); line != "" {
			t.Error(line)
		}
	}
	frozen.Resume()
	r.expectFirstValue(frozen, "k", "new")

	identity := filepath.Join(killed.Dir, "raft", "identity")
	before, err := os.ReadFile(identity)
	r.must(err)
	r.must(killed.Launch("--masteruser", "nobody", "--masterauth", "wrong"))
	r.awaitWaitReason(killed, "masterauth")
	if after, err := os.ReadFile(identity); string(after) != string(before) {
		t.Errorf("a member that cannot join again has deleted its copy: %v", err)
	}
	killed.Kill()
	r.must(killed.Launch())
	r.expectFirstValue(killed, "k", "new")
	r.awaitLocals(killed, frozen, killed)
}

func TestLocalMembersFromOneImage(t *testing.T) {
	t.Parallel()
	r := formCacheVoters(t)
	original, image := r.startLocal(), t.TempDir()
	r.expect(original, "OK", "SET", "k", "old")
	r.must(errors.Join(original.Stop(startMax), os.CopyFS(image, os.DirFS(original.Dir)), original.Start()))
	c := r.dial(original)
	c.Want("SET k new", "OK")
	clone := r.addLocal()
	r.must(errors.Join(os.CopyFS(clone.Dir, os.DirFS(image)), clone.Launch()))
	r.expectFirstValue(clone, "k", "new")
	c.Want("SET k newer", "OK")

	// Machines from that image get the addresses of two that have just vanished.
	r.loseDisks(original, clone)
	for _, n := range []*Node{original, clone} {
		r.must(errors.Join(os.CopyFS(n.Dir, os.DirFS(image)), n.Launch()))
		r.expectFirstValue(n, "k", "newer")
	}
	r.awaitLocals(r.Nodes[0], original, clone)
}

func TestLocalMemberFollowsItsCacheThroughLosses(t *testing.T) {
	t.Parallel()
	r := formCacheVoters(t)
	voters, local := r.Nodes[:3], r.startLocal()
	r.startLocal().Pause() // nobody may wait for it
	for _, lost := range [][]*Node{voters[1:], voters} {
		r.expect(local, "OK", "SET", "k", "old")
		r.loseDisks(lost...)
		for _, n := range lost {
			r.must(n.Launch("--initial-cluster", r.voterAddresses()))
		}
		for _, n := range lost {
			r.untilContains(n, "OK", "SET", "k", "new")
			r.role(n, "voter")
		}
		r.expectFirstValue(local, "k", "new")
		r.awaitLocals(voters[0], local)
	}
}

func TestLocalMemberKeepsTheLastCopyOfAStore(t *testing.T) {
	t.Parallel()
	r := form(t, 1)
	voter, local := r.Nodes[0], r.startLocal()
	r.expect(local, "OK", "SET", "k", "precious")
	r.loseDisks(voter)
	voter.MustStart(t)
	r.awaitWaitReason(local, "may be the last copy")
	local.Kill()
	r.must(r.tool("recover", "--dir", local.Dir))
	local.Args = nil
	local.MustStart(t)
	r.dial(local).Match("GET k", "precious", "SET k more", "OK")
}

func TestLocalMemberDoesNotReplaceAVoter(t *testing.T) {
	t.Parallel()
	r := formCacheVoters(t)
	n := r.Nodes[2]
	r.loseDisks(n)
	r.must(n.Launch("--join-as", "local", "--join", r.Nodes[0].Addr()))
	r.awaitWaitReason(n, "a local member cannot replace it")
	r.expect(r.Nodes[0], "OK", "RAFT", "REMOVE", n.Addr())
	r.awaitLocals(r.Nodes[0], n)
}

func TestLimitOfLocalMembers(t *testing.T) {
	t.Parallel()
	r := form(t, 1, "--replace-lost-voters", "600")
	voter, last := r.Nodes[0], r.addLocal()
	closed := process.MustPort(t)
	address := func(i uint64) string { return fmt.Sprintf("127.0.1.%d:%d", i+1, closed) }
	for i := range uint64(64) {
		r.expect(voter, "OK", "RAFT", "ADD", strconv.FormatUint(nodeid.Local(i), 16), address(i), address(i))
	}
	r.must(last.Launch())
	r.awaitWaitReason(last, "limit of 64 local members")
	r.expect(voter, "OK", "RAFT", "REMOVE", address(0))
	r.expectFirstValue(last, "k", "")
	status, err := exec.Command(r.Binary, "status", "--from", voter.Addr()).Output()
	if text := string(status); err != nil || strings.Count(text, "\n") > 20 || strings.Contains(text, "LOST") ||
		!strings.Contains(text, "1 of 64 local members answer") {
		t.Errorf("redoubt status: %v\n%s", err, status)
	}
}

func TestJoinAsksOneMemberAndRaisesNoAlarm(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		r := form(t, 3)
		voters := r.Nodes[:3]
		for _, n := range voters {
			c := r.dial(n)
			process.Await(t, "a silent member would be LOST", func() bool { return c.Field("server", "uptime_in_seconds") > 6 })
			c.Want("CONFIG RESETSTAT", "OK")
		}
		learner, asked := r.add(), 0
		r.must(learner.Start("--join-as", "learner", "--join", voters[0].Addr()))
		for _, n := range voters {
			asked += strings.Count(r.dial(n).Run("INFO commandstats"), "raft|add")
			if line := regexp.MustCompile("Alarm LOST.*" + r.nodeID(learner)).FindString(n.Srv.Tail()); line != "" {
				t.Error(line)
			}
		}
		if asked == 0 || asked == len(voters) { // a slow member may be asked too
			t.Errorf("%d members got RAFT ADD", asked)
		}
	})
}
