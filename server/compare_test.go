package server

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// TestCorruptNodeIsNamed changes the state of one of three nodes while it is down: it writes an
// extra row, at a revision that the others use for something else.
func TestCorruptNodeIsNamed(t *testing.T) {
	t.Parallel()
	nodes := openThree(t)
	for i := range 3 {
		nodes[0].do(t, "SET k "+strconv.Itoa(i))
	}
	bad := nodes[2]
	id := bad.replica.ID()
	bad.Close()
	commitOutsideLog(t, filepath.Join(bad.dir, "data"))
	bad.open(t)
	next := 0
	process.Await(t, "every node names the one that differs", func() bool {
		next++
		nodes[0].do(t, "DEBUG POPULATE 1500 k"+strconv.Itoa(next))
		for _, n := range nodes {
			info := n.do(t, "INFO replication").Text
			if !strings.Contains(info, "corrupt_nodes:"+members.FormatID(id)+"\r\n") {
				return false
			}
		}
		return true
	})
	if alarms := nodes[1].do(t, "RAFT ALARM LIST").String(); !strings.Contains(alarms, "CORRUPT") ||
		!strings.Contains(alarms, members.FormatID(id)) {
		t.Errorf("RAFT ALARM LIST = %s", alarms)
	}
}

// openThree is a group of three voters in this process.
func openThree(t *testing.T, options ...string) (nodes []*groupNode) {
	t.Helper()
	for i := range 3 {
		n := newGroupNode(t)
		nodes = append(nodes, n)
		n.log, n.logLevel = new(talk.Log), slog.LevelDebug
		own := slices.Clone(options)
		if i > 0 {
			own = append(own, "--join", nodes[0].addr())
		}
		n.open(t, append(own, "--enable-debug-command", "yes")...)
		if t.Failed() {
			t.FailNow()
		}
		t.Cleanup(func() { n.Close() })
	}
	process.Await(t, "three voters", func() bool { return len(nodes[0].replica.Membership().Voters) == 3 })
	return nodes
}

// commitOutsideLog commits a change to a machine's store that is in no log.
func commitOutsideLog(t *testing.T, dir string) {
	t.Helper()
	name, err := os.ReadFile(filepath.Join(dir, "CURRENT"))
	if err != nil {
		t.Fatal(err)
	}
	store, err := mvcc.Open(mvcc.Options{Dir: filepath.Join(dir, strings.TrimSpace(string(name)))})
	if err != nil {
		t.Fatal(err)
	}
	b := store.Begin()
	store.Lock()
	tx := b.Tx()
	tx.Put(tx.Keyspace(0), []byte("k"), mvcc.KeyAttrs{Type: mvcc.String}, []byte("wrong"))
	tx.Commit()
	store.Unlock()
	if err := b.Commit(store.Applied()); err != nil {
		t.Fatal(err)
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
}
