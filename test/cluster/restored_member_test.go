package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

func TestRestoredMemberServesOnlyWithoutItsOldGroup(t *testing.T) {
	t.Parallel()
	t.Run("with initial-cluster", func(t *testing.T) { checkRestoredMember(t, restoreCase{hasList: true}) })
	t.Run("without any list", func(t *testing.T) { checkRestoredMember(t, restoreCase{}) })
	t.Run("from another group", func(t *testing.T) { checkRestoredMember(t, restoreCase{isOfOtherGroup: true}) })
	const login = "--user joiner on >pw ~* &* +@all --masteruser joiner --masterauth pw"
	t.Run("with an open default user", func(t *testing.T) { checkRestoredMember(t, restoreCase{args: strings.Fields(login)}) })
	t.Run("that may not run RAFT HELLO", func(t *testing.T) {
		checkRestoredMember(t, restoreCase{args: strings.Fields(login + " --user default on nopass ~* &* +@all -raft|hello")})
	})
}

type restoreCase struct {
	hasList, isOfOtherGroup bool
	args                    []string
}

func checkRestoredMember(t *testing.T, c restoreCase) {
	t.Parallel()
	r := form(t, 3, c.args...)
	old, restored := r.Nodes[:2], r.Nodes[2]
	file := filepath.Join(t.TempDir(), "backup")
	source := old[0]
	if c.isOfOtherGroup {
		source = form(t, 1).Nodes[0]
	}
	r.expect(source, "OK", "SET", "k", "in the backup")
	r.must(errors.Join(source.Backup(file), restored.Stop(startMax), restored.Restore(file)))
	r.untilContains(old[0], "OK", "SET", "k", "later")
	process.Await(t, "both old members know their leader", func() bool {
		reply, _ := old[1].Do("GET", "k")
		return reply.Text == "later"
	})
	if c.hasList {
		restored.Args = []string{"--initial-cluster", strings.Join([]string{old[0].Addr(), old[1].Addr(), restored.Addr()}, ",")}
	}
	r.must(restored.Launch())
	expectRefusals := func() {
		t.Helper()
		for _, line := range []string{"GET k", "SET lock mine NX"} {
			process.Await(t, line+" is refused", func() bool {
				reply, _ := restored.Do(strings.Fields(line)...)
				if reply.Kind != 0 && !strings.HasPrefix(reply.Text, "LOADING") {
					t.Fatalf("%s = %s", line, reply)
				}
				return strings.Contains(reply.Text, "counts this node as its member")
			})
		}
	}
	expectRefusals()
	r.untilContains(restored, "stop that group's members", "RAFT", "ALARM", "LIST")

	old[0].Kill() // the other one could soon have a leader again
	r.untilContains(restored, "the group of "+old[1].Addr(), "RAFT", "ALARM", "LIST")
	expectRefusals()

	old[1].Kill()
	r.untilContains(restored, "in the backup", "GET", "k")
}

func TestRestoredGroupForgetsItsBackupWhenItGrows(t *testing.T) {
	t.Parallel()
	r := form(t, 1)
	n, file := r.Nodes[0], filepath.Join(t.TempDir(), "backup")
	r.must(errors.Join(n.Backup(file), n.Stop(startMax), n.Restore(file), n.Start()))
	isMarked := func() bool { _, err := os.Stat(filepath.Join(n.Dir, "RESTORED")); return err == nil }
	if !isMarked() {
		t.Fatal("a node that is alone has forgotten its backup")
	}
	r.must(r.add().Start("--join", n.Addr()))
	process.Await(t, "the file RESTORED is removed", func() bool { return !isMarked() })
}

func TestStrangerAtTheAddressOfADeadMemberServes(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		r := form(t, 3)
		dead, stranger := r.Nodes[2], r.add()
		stranger.MustStart(t)
		r.expect(stranger, "OK", "SET", "k", "own")
		dead.Kill()
		stranger.Kill()
		stranger.Port = dead.Port
		stranger.MustStart(t)
		r.untilContains(r.Nodes[0], "FOREIGN", "RAFT", "ALARM", "LIST")
		firstCall := time.Now()
		process.Await(t, "it serves through two more rounds of calls", func() bool {
			r.expect(stranger, `"own"`, "GET", "k")
			return t.Failed() || time.Since(firstCall) > 2*time.Second
		})
	})
}
