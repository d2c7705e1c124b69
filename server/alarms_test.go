package server

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// TestQuotaEndsByDeleting: deletions free disk space, although they are too small to cause a flush
// and all larger writes are refused.
func TestQuotaEndsByDeleting(t *testing.T) {
	t.Parallel()
	n := startNode(t, "--quota-bytes", "1mb")
	c, w := n.dial(t), n.dial(t)
	value := make([]byte, 300<<10)
	rand.NewChaCha8([32]byte{}).Read(value) // which cannot be compressed
	for i := range 4 {
		w.Send("SET", "k"+strconv.Itoa(i), string(value))
		w.Expect("+ OK")
	}
	c.Want("SAVE", "OK") // data that is only in memory takes no disk space
	raised := func() bool { return strings.Contains(c.Run("RAFT ALARM LIST"), "NOSPACE") }
	process.Await(t, "NOSPACE", raised)
	c.Want("DEL k0 k1 k2 k3", "(integer) 4")
	c.Want("COMPACT "+strconv.FormatUint(n.revision(), 10), "OK")
	process.Await(t, "room by deleting", func() bool { return !raised() })
}

func TestDisarmSelectsAlarms(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	for node := range uint64(3) { // removed members, whose alarms are not raised again
		for _, name := range []string{"CORRUPT", "NOSPACE"} {
			if err := n.group.SetAlarm(name, node+1, true); err != nil {
				t.Fatal(err)
			}
		}
	}
	c := n.dial(t)
	c.Want("RAFT ALARM DISARM CORRUPT 2", "(integer) 1")
	c.Want("RAFT ALARM DISARM CORRUPT 2", "(integer) 0")
	c.Want("RAFT ALARM DISARM corrupt", "(integer) 2")
	c.Want("RAFT ALARM DISARM", "(integer) 3")
}
