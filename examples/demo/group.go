package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
)

const (
	waitMax      = time.Minute
	pollInterval = 50 * time.Millisecond
)

type group struct {
	voters []*node
	local  *node
}

type node struct {
	name, port, raftPort, metricsPort string

	commandLine []string
	logPath     string
	process     *os.Process // nil until the first start
	exited      chan struct{}
}

// newGroup chooses the ports and the command lines.
func newGroup(program, dist, dir string) (*group, error) {
	g := &group{voters: []*node{{name: "voter1"}, {name: "voter2"}, {name: "voter3"}}, local: &node{name: "local"}}
	var addresses []string
	for _, n := range g.nodes() {
		for _, port := range []*string{&n.port, &n.raftPort, &n.metricsPort} {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				return nil, err
			}
			defer l.Close() // only at the end, so that all ports differ
			*port = strconv.Itoa(l.Addr().(*net.TCPAddr).Port)
		}
		addresses = append(addresses, n.address())
	}
	voters := strings.Join(addresses[:len(g.voters)], ",")
	for _, n := range g.nodes() {
		role := []string{"--initial-cluster", voters}
		if n == g.local {
			role = []string{"--include", filepath.Join(dist, "local.conf"), "--join", voters, "--unixsocket", ""}
		}
		n.logPath = filepath.Join(dir, n.name+".log")
		n.commandLine = append([]string{program, filepath.Join(dist, "cache.conf"), "--maxmemory", "64mb", "--bind", "127.0.0.1",
			"--node-name", n.name, "--dir", filepath.Join(dir, n.name), "--port", n.port, "--raft-port", n.raftPort,
			"--metrics-port", n.metricsPort, "--sentinel-port", "0"}, role...)
	}
	return g, nil
}

func (g *group) nodes() []*node { return append(slices.Clone(g.voters), g.local) }

// start returns when the group can lose a voter.
func (g *group) start(ctx context.Context) error {
	for _, n := range g.nodes() {
		if err := n.start(); err != nil {
			return err
		}
	}
	return waitFor(ctx, "a group of three voters", func() (bool, error) {
		isReady := true
		for _, n := range g.nodes() {
			if err := n.exitError(); err != nil {
				return false, err
			}
			isReady = isReady && n.isReady()
		}
		voters := 0
		for _, member := range g.local.ask("RAFT", "MEMBERS").List {
			if member.Pairs()["role"] == "voter" {
				voters++
			}
		}
		return isReady && voters == len(g.voters), nil
	})
}

func (g *group) leader(ctx context.Context) (leader *node, err error) {
	err = waitFor(ctx, "a leader", func() (bool, error) {
		for _, leader = range g.voters {
			if client.InfoFields(leader.ask("INFO", "raft").Text)["is_leader"] == "1" {
				return true, nil
			}
		}
		return false, nil
	})
	return leader, err
}

func (g *group) kill() {
	for _, n := range g.nodes() {
		n.kill()
	}
}

func (n *node) address() string { return "127.0.0.1:" + n.port }

func (n *node) start() error {
	log, err := os.OpenFile(n.logPath, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(n.commandLine[0], n.commandLine[1:]...)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return err
	}
	exited := make(chan struct{})
	n.process, n.exited = cmd.Process, exited
	go func() {
		_ = cmd.Wait() // the log has the reason
		close(exited)
	}()
	return nil
}

func (n *node) kill() {
	if n.process != nil {
		_ = n.process.Kill() // it may have exited already
		<-n.exited
	}
}

// exitError returns the node's log as an error, if its process has exited.
func (n *node) exitError() error {
	select {
	case <-n.exited:
		log, _ := os.ReadFile(n.logPath)
		return fmt.Errorf("%s has exited:\n%s", n.name, log)
	default:
		return nil
	}
}

// ask returns an empty reply after any error.
func (n *node) ask(args ...string) client.Reply {
	c, err := client.Dial(client.Remote{Address: n.address()}, time.Second)
	if err != nil {
		return client.Reply{}
	}
	defer c.Close()
	reply, _ := c.Do(time.Second, args...)
	return reply
}

func (n *node) isReady() bool { return n.ask("EXISTS", "demo:no such key").Text == "0" }

func (n *node) waitUntilReady(ctx context.Context) error {
	return waitFor(ctx, n.name, func() (bool, error) { return n.isReady(), n.exitError() })
}

func waitFor(ctx context.Context, what string, condition func() (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, waitMax)
	defer cancel()
	for {
		if ok, err := condition(); ok || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("waiting for %s: %w", what, ctx.Err())
		case <-time.After(pollInterval):
		}
	}
}
