package migrate

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// masters are the slots of the Redis Cluster's masters, each with a key that lies there.
var masters = []struct{ first, last, key string }{{"0", "5460", "b"}, {"5461", "10922", "c"}, {"10923", "16383", "a"}}

// TestClusterMigration has three shards replicate from a Redis Cluster while its clients write, and
// take over all that it has acknowledged.
func TestClusterMigration(t *testing.T) {
	need.Program(t, "redis-server")
	old := startRedisCluster(t)
	rig := newRig(t)
	for i := range masters {
		n, err := rig.Add()
		must(t, err)
		if must(t, n.Start("--cluster-enabled", "yes")); i > 0 {
			_, err = rig.Nodes[0].Do("RAFT", "SHARD", "ADD", n.Addr())
			must(t, err)
		}
	}
	var writing sync.WaitGroup
	var stop atomic.Bool
	acked := make([]int64, len(masters))
	for i, m := range masters {
		writing.Go(func() {
			for pace := time.Tick(time.Millisecond); !stop.Load(); <-pace {
				r, err := old[i].Do("INCR", m.key)
				if acked[i] = r.Int; err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	stopWriting := sync.OnceFunc(func() { stop.Store(true); writing.Wait() })
	defer stopWriting()
	_, err := rig.Nodes[0].Do("RAFT", "SHARD", "FOLLOW", old[0].addr)
	must(t, err)
	follows := func(wholly bool) {
		for i, n := range rig.Nodes {
			must(t, process.Until(waitMax, func() error { return linked(n.Addr(), old[i].addr, wholly) }))
		}
	}
	follows(false)

	stopWriting()
	began := time.Now()
	follows(true)
	_, err = rig.Nodes[1].Do("RAFT", "SHARD", "FOLLOW", "NO", "ONE")
	must(t, err)
	for i, m := range masters {
		if r, err := rig.Nodes[i].Do("INCR", m.key); r.Int != acked[i]+1 {
			t.Errorf("INCR %s = %v, %v behind %d", m.key, r, err, acked[i])
		}
	}
	t.Logf("writers paused for %v, after %v writes", time.Since(began).Round(time.Millisecond), acked)
}

// linked returns an error unless a node has a whole copy of its source, and if wholly is set, all
// that the source has.
func linked(node, source string, wholly bool) error {
	theirs, err := info(source)
	ours, err2 := info(node)
	if ours["master_link_status"] != "up" || wholly && ours["slave_repl_offset"] != theirs["master_repl_offset"] {
		return errors.Join(err, err2, fmt.Errorf("the node is at %v, and its source at %v", ours, theirs))
	}
	return nil
}

type master struct {
	*wire.Conn
	addr string
}

func startRedisCluster(t *testing.T) (list []master) {
	var meet []string
	for _, m := range masters {
		port, err := process.FreePort()
		bus, err2 := process.FreePort()
		must(t, errors.Join(err, err2))
		s := process.MustStart(t, redisServer, port, t.TempDir(), "--cluster-enabled", "yes", "--cluster-port", strconv.Itoa(bus),
			"--bind", "127.0.0.1")
		c := wire.MustDial(t, s.Addr)
		c.Deadline(time.Now().Add(3 * waitMax))
		if _, err = c.Do("CLUSTER", "ADDSLOTSRANGE", m.first, m.last); err == nil && meet != nil {
			_, err = c.Do(meet...)
		}
		must(t, err)
		meet, list = []string{"CLUSTER", "MEET", "127.0.0.1", strconv.Itoa(port), strconv.Itoa(bus)}, append(list, master{c, s.Addr})
	}
	for _, m := range list {
		must(t, process.Until(waitMax, func() error {
			if r, err := m.Do("CLUSTER", "INFO"); !strings.Contains(r.Text, "cluster_state:ok") {
				return fmt.Errorf("CLUSTER INFO = %s, %v", r.Text, err)
			}
			return nil
		}))
	}
	return list
}
