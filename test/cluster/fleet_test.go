package cluster

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

var localCount = flag.Int("locals", 6, "TestManyLocalMembers: how many there are; half of them start at once")

// fleetClients send nine reads and a write per second each, on one connection. None may get an
// error, or a counter that is older than an earlier reply at any member.
type fleetClients struct {
	t       *testing.T
	ctx     context.Context
	done    sync.WaitGroup
	replies []*atomic.Int64 // of each client
	seen    atomic.Int64    // the counter in a recent reply
	writes  atomic.Int64
}

func (f *fleetClients) start(n *Node) {
	c, replies, first := wire.MustDial(f.t, n.Addr()), new(atomic.Int64), len(f.replies)
	f.replies = append(f.replies, replies)
	f.done.Go(func() {
		pace := time.Tick(100 * time.Millisecond)
		for i := first; f.ctx.Err() == nil; i++ {
			if err := f.send(c, i%10 == 0); err != nil {
				f.t.Errorf("the client of %s: %v", n.Name, err)
				return
			}
			replies.Add(1)
			<-pace
		}
	})
}

func (f *fleetClients) send(c *wire.Conn, isWrite bool) error {
	command, seen := "GET", f.seen.Load()
	if isWrite {
		command = "INCR"
		f.writes.Add(1)
	}
	c.Deadline(time.Now().Add(askMax))
	reply, err := c.Do(command, "counter")
	if err != nil {
		return err
	}
	counter := reply.Int
	if !isWrite {
		counter, _ = strconv.ParseInt(reply.Text, 10, 64)
	}
	if counter < seen {
		return fmt.Errorf("%s = %s, after another reply had %d", command, reply, seen)
	}
	f.seen.Store(counter)
	return nil
}

// awaitService waits until each client has read and written again.
func (f *fleetClients) awaitService(when string) {
	var before []int64
	for _, replies := range f.replies {
		before = append(before, replies.Load())
	}
	for i, replies := range f.replies {
		process.Await(f.t, "clients are served "+when, func() bool { return replies.Load() > before[i]+10 || f.t.Failed() })
	}
}

// The full size is: make suite NAME=cluster RUN=TestManyLocalMembers ARGS="-locals 32"
func TestManyLocalMembers(t *testing.T) {
	authority := certs.NewAuthority(t)
	id := authority.Issue(t, "127.0.0.1")
	r := newRig(t, cacheVoterArgs("--maxmemory", "8mb", "--maxmemory-policy", "volatile-lru", // the counter stays
		"--tls-cluster", "yes", "--tls-ca-cert-file", authority.File, "--tls-cert-file", id.CertFile, "--tls-key-file", id.KeyFile)...)
	var voters []string
	launch := func(n *Node) (address string) {
		port := strconv.Itoa(process.MustPort(t))
		n.Args = append(n.Args, "--tls-port", port)
		if len(voters) > 0 {
			n.Args = append(n.Args, "--join", strings.Join(voters, ","))
		}
		r.must(n.Launch())
		return n.Host + ":" + port
	}
	for i := range 3 {
		voters = append(voters, launch(r.add()))
		r.must(r.AwaitVoters(i + 1))
	}
	r.untilContains(r.Nodes[0], "OK", "SET", "counter", "0")
	for i := range 400 { // the cache is full, and its log is trimmed
		r.expect(r.Nodes[0], "OK", "SET", fmt.Sprint("page", i), strings.Repeat("p", 100_000), "EX", "3600")
	}

	ctx, stop := context.WithCancel(t.Context())
	clients := &fleetClients{t: t, ctx: ctx}
	defer clients.done.Wait()
	defer stop()
	join := func(count int) {
		for range count {
			launch(r.addLocal())
		}
		for _, n := range r.Nodes[len(r.Nodes)-count:] {
			r.must(n.Srv.WaitReady(r.Timeout))
			clients.start(n)
		}
	}
	for range *localCount / 2 {
		join(1)
	}
	join(*localCount - *localCount/2)
	clients.awaitService("after the joins")

	leader, err := r.Leader()
	r.must(err)
	leader.Pause()
	clients.awaitService("while the leader is paused")
	leader.Resume()
	clients.awaitService("after the pause")
	leader, err = r.Leader()
	r.must(err)
	leader.Kill()
	clients.awaitService("after the leader was killed")
	stop()
	clients.done.Wait()
	for _, n := range r.Running() {
		r.expectFirstValue(n, "counter", fmt.Sprint(clients.writes.Load()))
	}
	r.must(r.SameState())
}

func TestDoctorAndMetricsNameStallingLocalMember(t *testing.T) {
	t.Parallel()
	r, port := newRig(t, cacheVoterArgs("--heartbeat-interval", "300", "--election-timeout", "3000")...), process.MustPort(t)
	leader := r.add()
	r.must(leader.Start("--metrics-port", strconv.Itoa(port)))
	r.must(r.add().Start("--join", leader.Addr()))
	r.must(r.AwaitVoters(2))
	local, bystander := r.startLocal(), r.startLocal("--read-consistency", "linearizable")
	var report string
	process.Await(t, "the doctor names the member", func() bool {
		r.untilContains(leader, "OK", "RAFT", "TRANSFER", leader.Addr())
		r.untilContains(local, "read_lease:1", "INFO", "raft")
		local.Pause()
		defer local.Resume()
		r.expect(leader, "OK", "SET", "k", "v")
		report = r.dial(leader).Run("LATENCY DOCTOR")
		return strings.Contains(report, "Writes waited for the read lease of member "+local.Addr())
	})
	if strings.Contains(report, bystander.Addr()) {
		t.Errorf("the doctor names a local member without a lease:\n%s", report)
	}
	response, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/metrics", port))
	r.must(err)
	defer response.Body.Close()
	metrics, err := io.ReadAll(response.Body)
	r.must(err)
	for n, seconds := range map[*Node]string{local: `([1-9]|0\.[3-9])`, bystander: `0\n`} {
		pattern := `redoubt_member_lease_wait_seconds_total{member="` + n.Addr() + `"} ` + seconds
		if !regexp.MustCompile(pattern).Match(metrics) {
			t.Errorf("the metrics lack %s", pattern)
		}
	}
	local.Kill()
	r.untilReply(leader, []string{"RAFT", "MEMBERS"}, `heard-ms -1 disk-us -1 silent-ms \d{4}`)
	if report = r.dial(leader).Run("LATENCY DOCTOR"); strings.Contains(report, "Unreachable member "+local.Addr()) {
		t.Errorf("the doctor misses a local member that has left:\n%s", report)
	}
}
