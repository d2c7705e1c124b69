package server

import (
	"bufio"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// pagesHead is what these tests read of the answer to RAFT PAGES.
type pagesHead struct {
	History  string
	Revision uint64
	Members  []string
	FullCopy bool `json:"Anew"`
}

// askPages asks for the changes after a revision, as a replica group does.
func (c *testClient) askPages(history string, after uint64) (a pagesHead) {
	c.T.Helper()
	r, err := c.Do("RAFT", "PAGES", fmt.Sprintf(`{"group":7,"history":%q,"place":{"revision":%d,"walk":{"done":true}}}`, history, after))
	if err == nil {
		err = json.Unmarshal([]byte(r.Elems[0].Text), &a)
	}
	if err != nil {
		c.T.Fatal(err)
	}
	return a
}

// TestEvictionLeavesPinnedHistory: a full cache keeps the changes that a replica group lacks, up to
// a quarter of maxmemory, and evicts no further keys for them.
func TestEvictionLeavesPinnedHistory(t *testing.T) {
	t.Parallel()
	const limit = 4 << 20
	n := startNode(t, "--maxmemory", strconv.Itoa(limit), "--maxmemory-policy", "allkeys-lru")
	c, w, written := n.dial(t), n.dial(t), 0
	write := func(keys int) {
		for end := written + keys; written < end; {
			args := []string{"MSET"}
			for range 250 {
				args, written = append(args, "k"+strconv.Itoa(written), "0123456789"), written+1
			}
			if _, err := w.Do(args...); err != nil {
				t.Fatal(err)
			}
		}
	}
	for c.Field("stats", "evicted_keys") == 0 {
		write(1000)
	}
	write(5000) // history has its usual size from here on
	start, evicted := w.askPages("", 0), c.Field("stats", "evicted_keys")
	write(2000)
	if w.askPages(start.History, start.Revision).FullCopy {
		t.Error("the changes are compacted after 2,000 new keys")
	}
	if evicted = c.Field("stats", "evicted_keys") - evicted; evicted > 3000 {
		t.Errorf("%d keys were evicted for 2,000 new ones", evicted)
	}
	write(15_000)
	n.machine.RLock()
	used := n.machine.Space().Store.DataMemory().UsedBytes
	n.machine.RUnlock()
	if fullCopy := w.askPages(start.History, start.Revision).FullCopy; !fullCopy || used > limit+limit/3 {
		t.Errorf("after 17,000 new keys the data take %d bytes; compacted: %t", used, fullCopy)
	}
}

// startTLSMember starts a node with tls-cluster, and returns its address for TLS too.
func startTLSMember(t *testing.T, ca *certs.Authority, options ...string) (n *groupNode, tlsAddress string) {
	port := process.MustPort(t)
	n = startNode(t, slices.Concat(memberOptions(t, ca), options, []string{"--tls-port", strconv.Itoa(port)})...)
	return n, "127.0.0.1:" + strconv.Itoa(port)
}

// TestReplicaGroupGetsPlainPorts: a link without TLS can go on with another member, though members
// use TLS.
func TestReplicaGroupGetsPlainPorts(t *testing.T) {
	t.Parallel()
	n, _ := startTLSMember(t, certs.NewAuthority(t))
	process.Await(t, "the log names the member", func() bool { return len(n.machine.Members()) > 0 })
	if got := n.dial(t).askPages("", 0).Members; !slices.Equal(got, []string{n.addr()}) {
		t.Errorf("the members are %v, want %s", got, n.addr())
	}
}

// TestShardFollowGoesByTLSReplication: tls-cluster says nothing about the old servers.
func TestShardFollowGoesByTLSReplication(t *testing.T) {
	t.Parallel()
	ca := certs.NewAuthority(t)
	first, _ := startTLSMember(t, ca, "--masterauth", "secret")
	_, second := startTLSMember(t, ca, "--requirepass", "secret")
	first.dial(t).Want("RAFT SHARD ADD "+second, "OK")
	for _, secure := range []string{"no", "yes"} {
		first.dial(t).Want("CONFIG SET tls-replication "+secure, "OK")
		var old net.Listener = newPrimary(t)
		if secure == "yes" {
			old = tls.NewListener(old, &tls.Config{Certificates: []tls.Certificate{ca.Issue(t, "127.0.0.1").Pair}})
		}
		c := first.dial(t)
		c.Send("RAFT", "SHARD", "FOLLOW", old.Addr().String())
		conn, err := old.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		conn.SetDeadline(time.Now().Add(talk.Timeout))
		r := &replicaConn{t, conn, bufio.NewReader(conn)}
		for _, step := range [][2]string{{"AUTH secret", "+OK\r\n"}, {"CLUSTER SLOTS", "*0\r\n"}} {
			if got := r.receive(); got != step[0] {
				t.Fatalf("tls-replication %s: the old server got %q, want %q", secure, got, step[0])
			}
			r.send(step[1])
		}
		if got := c.Next(); !strings.Contains(got, "slot 0 has no master") {
			t.Errorf("tls-replication %s: FOLLOW = %s", secure, got)
		}
	}
}
