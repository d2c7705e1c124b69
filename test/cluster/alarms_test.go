package cluster

import (
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// untilStatus polls until redoubt status prints all texts.
func (r *rig) untilStatus(n *Node, texts ...string) {
	r.t.Helper()
	r.must(process.UntilSlowly(startMax, func() error {
		out, _ := exec.Command(r.Binary, "status", "--from", n.Addr()).CombinedOutput() // it fails in an outage
		for _, text := range texts {
			if !strings.Contains(string(out), text) {
				return fmt.Errorf("no %q in the status of %s:\n%s", text, n.Name, out)
			}
		}
		return nil
	}))
}

// TestFrozenSource stops the process of a replica group's source, whose connections stay open.
func TestFrozenSource(t *testing.T) {
	t.Parallel()
	for name, command := range map[string]string{"Redis": process.Redis, "Redoubt": program + " --port {port} --dir {dir}"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := form(t, 1)
			source := process.MustServe(t, command)
			n := r.Nodes[0]
			r.expect(n, "OK", "REPLICAOF", "127.0.0.1", strconv.Itoa(source.Port))
			r.untilStatus(n, ", connected, lag ", "No alarm is raised")
			r.must(syscall.Kill(source.Pid, syscall.SIGSTOP))
			r.untilStatus(n, "lags behind its replication source", "ALARM REPLICALAG", "the source is frozen")
			r.must(syscall.Kill(source.Pid, syscall.SIGCONT))
			r.untilStatus(n, ", connected, lag ", "No alarm is raised")
		})
	}
}
