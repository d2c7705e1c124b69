package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"slices"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// Shards is RAFT SHARD LIST.
func (n *Node) Shards() (list []map[string]string, err error) {
	r, err := n.Do("RAFT", "SHARD", "LIST")
	for _, e := range r.Elems {
		list = append(list, e.Fields())
	}
	return list, err
}

// AwaitShards returns when the node's cluster has this many shards, and no slots move.
func (n *Node) AwaitShards(count int) error {
	return process.Until(n.rig.Timeout, func() error {
		list, err := n.Shards()
		if err == nil && (len(list) != count || slices.ContainsFunc(list, func(s map[string]string) bool { return s["state"] != "ok" })) {
			err = fmt.Errorf("%s lists %v, want %d shards at rest", n.Name, list, count)
		}
		return err
	})
}

// Backup writes the node's state to a file.
func (n *Node) Backup(file string) error {
	return n.rig.tool("backup", "--from", n.Addr(), "--out", file)
}

// Restore replaces the directory of a node that does not run by a backup.
func (n *Node) Restore(file string) error {
	if err := os.RemoveAll(n.Dir); err != nil {
		return err
	}
	return n.rig.tool("restore", "--dir", n.Dir, "--from", file)
}

func (r *Rig) tool(args ...string) error {
	if out, err := exec.Command(r.Binary, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("redoubt %v: %w: %s", args, err, out)
	}
	return nil
}
