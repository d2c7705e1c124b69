package cluster

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

func (r *rig) nodeID(n *Node) string {
	r.t.Helper()
	info, err := n.Info()
	r.must(err)
	return info["node"]
}

// formRepairable returns a group with the key k, whose members have all written down each other's
// addresses.
func formRepairable(t *testing.T, size int) *rig {
	t.Helper()
	return form(t, size, "--auto-repair", "yes").makeRepairable()
}

func (r *rig) makeRepairable() *rig {
	size := len(r.Nodes)
	r.expect(r.Nodes[0], "OK", "SET", "k", "v")
	for _, n := range r.Nodes {
		process.Await(r.t, "MEMBERS is complete", func() bool {
			text, _ := os.ReadFile(filepath.Join(n.Dir, "MEMBERS"))
			return size == 1 || bytes.Count(text, []byte("\nmember ")) == size
		})
	}
	return r
}

// loseIdentity kills a node and takes a file away. undo puts it back.
func (r *rig) loseIdentity(n *Node) (undo func()) {
	n.Kill()
	path, hidden := filepath.Join(n.Dir, "raft", "identity"), n.Dir+".identity"
	r.must(os.Rename(path, hidden))
	return func() { r.must(os.Rename(hidden, path)) }
}

func (r *rig) awaitAlarmText(n *Node, text string, isListed bool) {
	r.t.Helper()
	r.must(process.Until(r.Timeout, func() error {
		if alarms, err := n.Do("RAFT", "ALARM", "LIST"); err != nil || strings.Contains(alarms.String(), text) != isListed {
			return fmt.Errorf("the alarms are %s, %v; want %q listed: %v", alarms, err, text, isListed)
		}
		return nil
	}))
}

func (r *rig) expectRepaired(n *Node, oldID string) {
	r.t.Helper()
	r.must(r.AwaitVoters(len(r.Nodes)))
	r.expect(n, `"v"`, "GET", "k")
	if r.nodeID(n) == oldID || len(n.DamagedCopies()) != 2 {
		r.t.Errorf("%s had the ID %s and has %s, with the copies %v", n.Name, oldID, r.nodeID(n), n.DamagedCopies())
	}
}

// The founder has no --join, and must not form a second group.
func TestDamagedMemberRepairsItself(t *testing.T) {
	t.Parallel()
	r := formRepairable(t, 3)
	n, other := r.Nodes[0], r.Nodes[1]
	id := r.nodeID(n)
	r.must(n.Stop(r.Timeout))
	tables, _ := filepath.Glob(filepath.Join(n.Dir, "data", "*", "*.sst"))
	for _, table := range tables {
		content, err := os.ReadFile(table)
		r.must(err)
		content[10] ^= 0xff
		r.must(os.WriteFile(table, content, 0o600))
	}
	r.must(n.Start())
	r.expectRepaired(n, id)
	r.awaitAlarmText(other, "REPAIRED", true)

	// The second repair needs an operator, who also moves the node.
	id = r.nodeID(n)
	n.Kill()
	r.must(os.WriteFile(filepath.Join(n.Dir, "FORMAT"), nil, 0o600))
	r.must(n.Launch())
	r.must(n.AwaitRepairObstacle("less than an hour ago"))
	r.must(n.Stop(r.Timeout))
	r.must(n.Repair())
	r.must(n.Repair()) // keeps the copy
	r.must(n.ChangePort())
	r.must(n.Start())
	r.expectRepaired(n, id)

	r.refused(other, "send this command to", "RAFT", "ALARM", "DISARM", "REPAIRED", n.Addr())
	r.expect(n, "(integer) 1", "RAFT", "ALARM", "DISARM", "REPAIRED")
	r.awaitAlarmText(other, "REPAIRED", false)
	if left := n.DamagedCopies(); len(left) > 0 {
		t.Errorf("%v are still there", left)
	}
}

func TestRepairWithTLS(t *testing.T) {
	t.Parallel()
	r := newDay(t).makeRepairable()
	n := r.Nodes[1]
	id := r.nodeID(n)
	r.loseIdentity(n)
	r.must(n.Start("--auto-repair", "yes"))
	r.expectRepaired(n, id)
}

func TestTwoDamagedMembersDiscardNothing(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		r := formRepairable(t, 3)
		a, b := r.Nodes[1], r.Nodes[2]
		id := r.nodeID(b)
		undo := r.loseIdentity(a)
		r.loseIdentity(b)
		r.must(a.Launch())
		r.must(b.Launch())
		r.awaitAlarmText(r.Nodes[0], "is damaged too", true)
		for _, n := range []*Node{a, b} {
			if r.must(n.AwaitRepairObstacle("no leader")); len(n.DamagedCopies()) > 0 {
				t.Fatalf("%s has set its files aside", n.Name)
			}
		}
		a.Kill()
		undo()
		r.must(a.Start())
		r.must(b.Srv.WaitReady(r.Timeout))
		r.expectRepaired(b, id)
	})
}

func TestMembersAreRepairedOneAtATime(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		r := formRepairable(t, 5)
		first, second := r.Nodes[3], r.Nodes[4]
		if r.nodeID(first) > r.nodeID(second) {
			first, second = second, first
		}
		firstID, secondID := r.nodeID(first), r.nodeID(second)
		r.loseIdentity(first)
		r.loseIdentity(second)
		// Nothing listens on that port, so the first cannot complete its copy.
		r.must(first.Launch("--cluster-announce-bus-port", fmt.Sprint(process.MustPort(t))))
		r.must(process.Until(r.Timeout, func() error { _, err := first.Info(); return err }))
		r.must(second.Launch())
		r.must(second.AwaitRepairObstacle(first.Addr() + " is first"))
		first.Kill()
		r.must(first.Start())
		r.must(second.Srv.WaitReady(r.Timeout))
		r.expectRepaired(first, firstID)
		r.expectRepaired(second, secondID)
	})
}

func TestSingleNodeIsNotRepaired(t *testing.T) {
	t.Parallel()
	r := formRepairable(t, 1)
	n := r.Nodes[0]
	undo := r.loseIdentity(n)
	if err := n.Start(); err == nil || !strings.Contains(err.Error(), "backup") {
		t.Errorf("the start gives %v, want the advice to restore a backup", err)
	}
	n.Kill()
	undo()
	if err := n.Repair(); err == nil || !strings.Contains(err.Error(), "no group with other members") {
		t.Errorf("redoubt repair gives %v", err)
	}
	r.must(n.Start())
	r.expect(n, `"v"`, "GET", "k")
}

// TestFormsAndRepairsWithMasteruser: such a node answers nobody without a login while it starts.
func TestFormsAndRepairsWithMasteruser(t *testing.T) {
	t.Parallel()
	r := form(t, 3, "--auto-repair", "yes", "--user", "joiner", "on", ">secret", "+raft|hello", "+raft|add", "+raft|info",
		"+raft|members", "+raft|alarm", "--masteruser", "joiner", "--masterauth", "secret").makeRepairable()
	n := r.Nodes[1]
	id := r.nodeID(n)
	r.loseIdentity(n)
	r.must(n.Start())
	r.expectRepaired(n, id)
}
