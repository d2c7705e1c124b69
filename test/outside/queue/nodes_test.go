package queue

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// The job queues that most applications use, on three nodes whose leader is killed again and again.
// The short form is for every run:
//
//	go test ./... -run Workers -timeout 1h -args -for 10m
var killFor = flag.Duration("for", 6*time.Second, "how long leaders are killed while jobs are added")

const (
	nodes      = 3
	killEvery  = 2 * time.Second
	settleMax  = time.Minute
	programMax = 90 * time.Second // in addition to the time in which leaders are killed
)

// cluster is three servers behind one address.
type cluster struct {
	*testing.T
	members [nodes]*server
	proxy   net.Listener
	next    int
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	c := &cluster{T: t}
	first := start(t)
	c.members[0] = first
	for i := 1; i < nodes; i++ {
		s := &server{command: first.command, dir: t.TempDir(), port: freePort(t)}
		s.run(t, "--join", first.addr())
		t.Cleanup(s.kill)
		c.members[i] = s
	}
	c.until("three voters", func() error {
		for _, s := range c.members {
			if voters := strings.Count(fmt.Sprint(s.ask("RAFT", "MEMBERS")), "voter"); voters != nodes {
				return fmt.Errorf("%s counts %d voters", s.addr(), voters)
			}
		}
		return nil
	})
	var err error
	if c.proxy, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.proxy.Close() })
	go c.open()
	return c
}

// until polls a condition until it returns no error.
func (c *cluster) until(what string, holds func() error) {
	c.Helper()
	end, tick := time.Now().Add(settleMax), time.NewTicker(50*time.Millisecond)
	defer tick.Stop()
	for {
		err := holds()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			c.Fatalf("%s: %v", what, err)
		}
		<-tick.C
	}
}

// ask sends one command on a connection of its own. It returns nil if the server does not answer.
func (s *server) ask(args ...any) any {
	c := redis.NewClient(&redis.Options{Addr: s.addr(), MaxRetries: -1, DialTimeout: time.Second, ReadTimeout: time.Second})
	defer c.Close()
	v, _ := c.Do(context.Background(), args...).Result()
	return v
}

// open forwards each client to a node that answers, as a proxy in front of a group does.
func (c *cluster) open() {
	for {
		client, err := c.proxy.Accept()
		if err != nil {
			return
		}
		c.next++
		for i := range nodes {
			node, err := net.DialTimeout("tcp", c.members[(c.next+i)%nodes].addr(), time.Second)
			if err != nil {
				continue
			}
			go join(client, node)
			client = nil
			break
		}
		if client != nil {
			client.Close()
		}
	}
}

// join copies both ways until one side ends.
func join(a, b net.Conn) {
	var once sync.Once
	end := func() { a.Close(); b.Close() }
	go func() {
		io.Copy(a, b)
		once.Do(end)
	}()
	io.Copy(b, a)
	once.Do(end)
}

// leader returns the member that the others follow.
func (c *cluster) leader() (leader *server) {
	c.Helper()
	c.until("a leader", func() error {
		for _, s := range c.members {
			info, _ := s.ask("INFO", "everything").(string)
			if strings.Contains(info, "\r\nrole:master\r\n") {
				leader = s
				return nil
			}
		}
		return errors.New("no node leads")
	})
	return leader
}

// killLeaders kills the leader again and again, and starts it again while the others go on.
func (c *cluster) killLeaders(length time.Duration) (kills int) {
	tick := time.NewTicker(killEvery)
	defer tick.Stop()
	for end := time.Now().Add(length); time.Now().Before(end); kills++ {
		<-tick.C
		s := c.leader()
		s.kill()
		s.run(c.T)
	}
	return kills
}

// runs runs a program that adds and processes jobs while leaders are killed. The program gets the
// port and the duration in seconds.
func (c *cluster) runs(dir string, command ...string) {
	c.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), *killFor+programMax)
	defer cancel()
	_, port, _ := net.SplitHostPort(c.proxy.Addr().String())
	p := exec.CommandContext(ctx, command[0], append(command[1:], port, strconv.Itoa(int(killFor.Seconds())))...)
	p.Dir, p.WaitDelay = dir, time.Second
	var said, complaints bytes.Buffer
	p.Stdout, p.Stderr = &said, &complaints
	if err := p.Start(); err != nil {
		c.Fatal(err)
	}
	kills := c.killLeaders(*killFor)
	if err := p.Wait(); err != nil {
		c.Fatalf("%v: %v\n%s%s", command, err, &said, &complaints)
	}
	c.Logf("%s, %d kills of the leader", strings.TrimSpace(said.String()), kills)
}

// TestWorkersOfBullMQ: each job of a queue of node.js is done, whichever nodes die.
func TestWorkersOfBullMQ(t *testing.T) {
	npm, err := exec.LookPath("npm")
	if err != nil {
		t.Skip("npm is not installed")
	}
	dir := t.TempDir()
	for _, name := range []string{"../npm/package.json", "../npm/package-lock.json", "bullmq.js"} {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, filepath.Base(name)), text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	install := exec.CommandContext(t.Context(), npm, "ci", "--ignore-scripts", "--no-audit", "--no-fund")
	install.Dir = dir
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("npm ci: %v\n%s", err, out)
	}
	newCluster(t).runs(dir, "node", "bullmq.js")
}

// TestWorkersOfRQ: so is each job of a queue of Python, as Debian has it.
func TestWorkersOfRQ(t *testing.T) {
	const python = "/usr/bin/python3" // another one in PATH does not know Debian's packages
	if out, err := exec.CommandContext(t.Context(), python, "-c", "import rq, redis").CombinedOutput(); err != nil {
		t.Skipf("Debian's packages python3-rq and python3-redis are not installed: %v %s", err, out)
	}
	newCluster(t).runs(".", python, "rqjobs.py")
}
