package cluster

import (
	"errors"
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// untilReply writes to n until the reply to a command matches all patterns.
func (r *rig) untilReply(n *Node, command []string, patterns ...string) {
	r.t.Helper()
	r.must(process.Until(startMax, func() error {
		_, writeErr := n.Do("SET", "a", "1")
		reply, err := n.Do(command...)
		for _, pattern := range patterns {
			if !regexp.MustCompile(pattern).MatchString(talk.Flat(reply)) {
				return errors.Join(writeErr, err, fmt.Errorf("%s: %v = %s, want %s", n.Name, command, talk.Flat(reply), pattern))
			}
		}
		return nil
	}))
}

// One follower has a slow link and the other a slow disk, so every write waits for one of them.
func TestDoctorNamesSlowMembers(t *testing.T) {
	t.Parallel()
	r := newRig(t, "--latency-monitor-threshold", "30", "--election-timeout", "3000")
	proxies, err := r.FormDelayed(3, func(n *Node) {
		if n.Name == "n3" {
			n.Prefix = "env REDOUBT_TEST_SYNC_DELAY=50ms"
		}
	})
	for _, p := range proxies {
		t.Cleanup(p.Close)
	}
	r.must(err)
	leader, farAway, slowDisk := r.Nodes[0], r.Nodes[1], r.Nodes[2]
	r.expect(leader, "OK", "RAFT", "TRANSFER", leader.Addr())
	proxies[1].SetRoundTrip(200 * time.Millisecond)

	doctor := []string{"LATENCY", "DOCTOR"}
	r.untilReply(leader, doctor, "Slow link to member "+farAway.Addr(), "Slow disk on member "+slowDisk.Addr())
	r.untilReply(leader, []string{"LATENCY", "LATEST"}, `<write \d+ \d\d+ `, `<write-replication \d+ \d\d+ `)
	r.untilReply(slowDisk, doctor, "Slow disk on this node")
	r.untilReply(slowDisk, []string{"LATENCY", "LATEST"}, `<fsync \d+ \d\d+ `)
}

func TestClusterFailover(t *testing.T) {
	t.Parallel()
	r := form(t, 2, "--cluster-enabled", "yes", "--election-timeout", "50000")
	old, err := r.Leader()
	r.must(err)
	next := r.Nodes[0]
	if next == old {
		next = r.Nodes[1]
	}
	r.refused(old, "to a replica", "CLUSTER", "FAILOVER")
	r.expect(old, "OK", "CONFIG", "SET", "cluster-announce-hostname", "old.example")
	r.expect(next, "OK", "CLUSTER", "FAILOVER")
	r.untilReply(next, []string{"CLUSTER", "NODES"}, `@\d+ myself,master `, `@\d+,old\.example slave `)
	r.expect(old, "(integer) 1", "CLUSTER", "COUNTKEYSINSLOT", "15495")
}

func TestSlotKeysAndHostnamesInShards(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, "--cluster-enabled", "yes", "--cluster-preferred-endpoint-type", "hostname")
	r.dial(one).Match("CLUSTER COUNTKEYSINSLOT 3300", "0", "CLUSTER GETKEYSINSLOT 3300 9", "<>", "CLUSTER GETKEYSINSLOT 15495 9", "<a>",
		"GET b", "MOVED 3300 "+two.Addr())
	r.dial(two).Match("CLUSTER COUNTKEYSINSLOT 3300", "1", "CLUSTER GETKEYSINSLOT 3300 9", "<b>", "CLUSTER COUNTKEYSINSLOT 15495", "0",
		"CONFIG SET cluster-announce-hostname two.example", "OK")
	r.untilReply(one, []string{"GET", "b"}, fmt.Sprint("MOVED 3300 two.example:", two.Port))
}
