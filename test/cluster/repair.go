package cluster

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// Repair runs redoubt repair on a node that does not run.
func (n *Node) Repair() error { return n.rig.tool("repair", "--dir", n.Dir) }

// DamagedCopies returns the folders that a repair has set aside.
func (n *Node) DamagedCopies() []string {
	list, _ := filepath.Glob(filepath.Join(n.Dir, "*.damaged"))
	return list
}

// AwaitRepairObstacle returns when the node replies that its repair waits for this reason.
func (n *Node) AwaitRepairObstacle(reason string) error {
	return process.Until(n.rig.Timeout, func() error {
		if r, err := n.Do("PING"); !strings.Contains(r.Text, "waits for its repair") || !strings.Contains(r.Text, reason) {
			return fmt.Errorf("%s answers %s, %v; want a repair that waits with %q", n.Name, r, err, reason)
		}
		return nil
	})
}
