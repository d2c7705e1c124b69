package cluster

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

func TestRestoredMemberServesOnlyWithoutItsOldGroup(t *testing.T) {
	t.Parallel()
	t.Run("with initial-cluster", func(t *testing.T) { checkRestoredMember(t, true) })
	t.Run("without any list", func(t *testing.T) { checkRestoredMember(t, false) })
}

func checkRestoredMember(t *testing.T, hasList bool) {
	t.Parallel()
	r := form(t, 3)
	old, restored := r.Nodes[:2], r.Nodes[2]
	file := filepath.Join(t.TempDir(), "backup")
	r.expect(old[0], "OK", "SET", "k", "in the backup")
	r.must(errors.Join(old[0].Backup(file), restored.Stop(startMax), restored.Restore(file)))
	r.untilContains(old[0], "OK", "SET", "k", "later")
	process.Await(t, "both old members know their leader", func() bool {
		reply, _ := old[1].Do("GET", "k")
		return reply.Text == "later"
	})
	if hasList {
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

func TestStrangerAtTheAddressOfADeadMemberServes(t *testing.T) {
	t.Parallel()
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
}
