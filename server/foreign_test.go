package server

import (
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// TestClaimAtFirstMoment: a member of another group reaches a new node as soon as it has loaded
// its data. The claim must count, although the node may not have applied any entry yet.
func TestClaimAtFirstMoment(t *testing.T) {
	t.Parallel()
	for range 4 {
		n, opened := newGroupNode(t), make(chan struct{})
		go func() {
			defer close(opened)
			n.open(t)
		}()
		claim := func() error {
			c, err := wire.Dial(n.addr(), talk.Timeout)
			if err != nil {
				return err
			}
			defer c.Close()
			_, err = c.Do(strings.Fields("RAFT HELLO 5 6 127.0.0.1:1 127.0.0.1:2 run 7")...)
			return err
		}
		err := claim()
		for end := time.Now().Add(talk.Timeout); err != nil && time.Now().Before(end); {
			err = claim() // a member repeats it after LOADING as it does after a refused connection
		}
		if err != nil {
			t.Error(err)
		}
		<-opened
		process.Await(t, "a refusal", func() bool { return strings.Contains(n.do(t, "SET k v").String(), "READONLY") })
		if members := n.sentinelMembers(); members[0].IsLeader {
			t.Errorf("sentinel-port would name %+v", members)
		}
		n.Close()
	}
}

// TestInitialClusterByOtherNames: each node names itself localhost, and the others by address.
func TestInitialClusterByOtherNames(t *testing.T) {
	t.Parallel()
	nodes := []*groupNode{newGroupNode(t), newGroupNode(t), newGroupNode(t)}
	t.Cleanup(func() {
		for _, n := range nodes {
			if n.Server != nil {
				n.Close()
			}
		}
	})
	for _, n := range nodes {
		var list []string
		for _, other := range nodes {
			if other == n {
				list = append(list, "localhost:"+strconv.Itoa(n.port))
			} else {
				list = append(list, other.addr())
			}
		}
		n.options = []string{"--initial-cluster", strings.Join(list, ",")}
	}
	openAll(t, nodes)
	for i, n := range nodes[1:] {
		if got, want := n.replica.Cluster(), nodes[0].replica.Cluster(); got != want {
			t.Errorf("node %d is of cluster %x, and the first of %x", i+1, got, want)
		}
	}
}

// TestLivezAtOnce sends /livez to a node that waits for other members and has opened nothing yet.
func TestLivezAtOnce(t *testing.T) {
	t.Parallel()
	port := process.MustPort(t)
	n, other := newGroupNode(t), newGroupNode(t)
	list := n.addr() + "," + other.addr()
	done := make(chan struct{})
	go func() {
		defer close(done)
		n.open(t, "--metrics-port", strconv.Itoa(port), "--initial-cluster", list)
	}()
	get := func(path string) (int, string) {
		r, err := http.Get("http://" + net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) + path)
		if err != nil {
			return 0, err.Error()
		}
		defer r.Body.Close()
		text, _ := io.ReadAll(r.Body)
		return r.StatusCode, string(text)
	}
	process.Await(t, "life", func() bool { status, _ := get("/livez"); return status == http.StatusOK })
	if status, text := get("/readyz"); status != http.StatusServiceUnavailable || !strings.Contains(text, "loading") {
		t.Errorf("/readyz of a node that waits for others is %d %s", status, text)
	}
	if status, text := get("/metrics"); status != http.StatusOK {
		t.Errorf("/metrics is %d %s", status, text)
	}
	other.open(t, "--initial-cluster", list)
	<-done
	if status, text := get("/metrics"); status != http.StatusOK || !strings.Contains(text, "redoubt_up_seconds") {
		t.Errorf("/metrics of a node that serves is %d %s", status, text)
	}
	for _, x := range []*groupNode{n, other} {
		x.Close()
	}
}
