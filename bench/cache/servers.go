package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/process"
)

const (
	mb       = 1 << 20
	startMax = time.Minute

	redisWithoutLog = "redis-server --port {port} --dir {dir} --bind 127.0.0.1 --appendonly no --save ''"
)

var errUnsupported = errors.New("the program refuses")

// startFunc starts a single server with arguments that both programs understand.
type startFunc func(args ...string) (*process.Server, error)

func (b *bench) startRedis(args ...string) (*process.Server, error) {
	return b.start(redisWithoutLog, args)
}

func (b *bench) startRedoubt(args ...string) (*process.Server, error) {
	return b.start(b.binary+" --port {port} --dir {dir} --bind 127.0.0.1", slices.Concat(args, b.args))
}

func (b *bench) start(command string, args []string) (*process.Server, error) {
	srv, err := process.Serve(command, b.dir, startMax, args...)
	if err != nil {
		return nil, err
	}
	b.stops = append(b.stops, func() {
		srv.Kill()
		os.RemoveAll(srv.Dir)
	})
	return srv, nil
}

// require returns errUnsupported if Redoubt does not start with these arguments. It stops all
// servers.
func (b *bench) require(args ...string) error {
	defer b.stopServers()
	_, err := b.startRedoubt(args...)
	if errors.Is(err, process.ErrNotReady) {
		return fmt.Errorf("%w %s", errUnsupported, strings.Join(args, " "))
	}
	return err
}

// startGroup starts three nodes and returns them, the leader first. If delayed is set, their links
// and fsyncs are slowed down.
func (b *bench) startGroup(delayed bool, args ...string) ([]*process.Server, error) {
	if err := b.require(args...); err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(b.dir, "group-")
	if err != nil {
		return nil, err
	}
	rig, err := cluster.NewRig(dir, b.binary, slices.Concat([]string{"--bind", "127.0.0.1"}, args, b.args)...)
	if err != nil {
		return nil, err
	}
	b.stops = append(b.stops, func() {
		rig.Close()
		os.RemoveAll(dir)
	})
	if delayed {
		err = b.formDelayed(rig)
	} else {
		err = rig.Form(3)
	}
	if err != nil {
		return nil, err
	}
	if slices.Contains(args, "lease") {
		if err := process.Until(time.Minute, func() error { return checkLeases(rig) }); err != nil {
			return nil, err
		}
	}
	leader, err := rig.Leader()
	if err != nil {
		return nil, err
	}
	servers := []*process.Server{leader.Srv}
	for _, n := range rig.Nodes {
		if n != leader {
			servers = append(servers, n.Srv)
		}
	}
	return servers, nil
}

// checkLeases returns an error unless all nodes hold a read lease, which they get a moment after
// the last change of the membership.
func checkLeases(rig *cluster.Rig) error {
	for _, n := range rig.Nodes {
		if info, err := n.Do("INFO", "raft"); err != nil || !strings.Contains(info.Text, "read_lease:1") {
			return errors.Join(err, fmt.Errorf("%s has no read lease", n.Name))
		}
	}
	return nil
}

func (b *bench) formDelayed(rig *cluster.Rig) error {
	proxies, err := rig.FormDelayed(3, func(n *cluster.Node) { n.Prefix = "env REDOUBT_TEST_SYNC_DELAY=" + b.syncDelay.String() })
	for _, p := range proxies {
		p.SetRoundTrip(b.proxyRoundTrip)
		b.stops = append(b.stops, p.Close)
	}
	return err
}

func (b *bench) stopServers() {
	for _, stop := range b.stops {
		stop()
	}
	b.stops = nil
}
