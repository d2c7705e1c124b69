package goredis

import (
	"bytes"
	"context"
	"flag"
	"net"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/need"
)

// The job queues that most applications use, on three nodes whose leader is killed again and again.
// The short form is for every run:
//
//	make suite NAME=outside/goredis RUN=Workers ARGS="-for 10m"
var killFor = flag.Duration("for", 6*time.Second, "how long leaders are killed while jobs are added")

const (
	killEvery  = 2 * time.Second
	programMax = 90 * time.Second // in addition to the time in which leaders are killed
)

// runWorkers runs a program that adds and processes jobs while leaders are killed. The program gets
// the port of a load balancer and the duration in seconds.
func runWorkers(t *testing.T, command ...string) {
	t.Helper()
	nodes, addrs := startVoters(t)
	ctx, cancel := context.WithTimeout(t.Context(), *killFor+programMax)
	defer cancel()
	_, port, _ := net.SplitHostPort(loadBalancer(t, addrs, 1))
	p := exec.CommandContext(ctx, command[0], append(command[1:], port, strconv.Itoa(int(killFor.Seconds())))...)
	p.Dir, p.WaitDelay = filepath.Dir(command[1]), time.Second
	var stdout, stderr bytes.Buffer
	p.Stdout, p.Stderr = &stdout, &stderr
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	kills, tick := 0, time.Tick(killEvery)
	for end := time.Now().Add(*killFor); time.Now().Before(end); kills++ {
		<-tick
		leader := nodes[leaderOf(t, addrs)]
		leader.Kill()
		leader.MustStart(t)
	}
	if err := p.Wait(); err != nil {
		t.Fatalf("%v: %v\n%s%s", command, err, &stdout, &stderr)
	}
	t.Logf("%s, %d kills of the leader", strings.TrimSpace(stdout.String()), kills)
}

// TestWorkersOfBullMQ: each job of a queue of node.js is done, whichever nodes die.
func TestWorkersOfBullMQ(t *testing.T) {
	runWorkers(t, nodeProgram(t, "../npm", "bullmq.js")...)
}

// TestWorkersOfRQ: so is each job of a queue of Python, as Debian has it.
func TestWorkersOfRQ(t *testing.T) {
	t.Parallel()
	runWorkers(t, need.Python(t, "rq, redis"), "../python/rqjobs.py")
}
