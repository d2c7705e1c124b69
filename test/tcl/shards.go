package main

import (
	_ "embed"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// With -shards the suite talks to the balancer-port of a second shard. Its databases are whole, so
// all its commands on keys are forwarded to the first one.

var flagsForShards = []string{"--cross-shard", "split", "--client-scope", "group", "--shard-databases", "15"}

// shardCases has a line for each case that fails only then: the unit, the name and the reason.
//
//go:embed shards.txt
var shardCases string

func (e *expectation) addShardCases(unit string) error {
	for line := range strings.Lines(shardCases) {
		switch fields := strings.Split(strings.TrimSpace(line), "\t"); {
		case len(fields) != 3:
			return fmt.Errorf("shards.txt: %q lacks a unit, a name or a reason", line)
		case fields[0] != unit:
		case strings.HasPrefix(fields[2], "skipped: "):
			e.skipped = append(e.skipped, fields[1])
			fallthrough
		default:
			e.failing[fields[1]] = fields[2]
		}
	}
	return nil
}

// addFirstShard starts another server, and makes second its second shard.
func addFirstShard(command, dir string, flags []string, second *process.Server) (stop func(), err error) {
	port, err := process.FreePort()
	if err = errors.Join(err, os.Mkdir(dir, 0o755)); err != nil {
		return nil, err
	}
	first, err := process.Start(command, port, dir, startTimeout, flags...)
	if err != nil {
		return nil, err
	}
	stop = func() {
		first.Kill()
		os.RemoveAll(dir)
	}
	err = process.Until(startTimeout, func() error {
		c, err := wire.Dial(first.Addr, startTimeout)
		if err != nil {
			return err
		}
		defer c.Close()
		reply, err := c.Do("RAFT", "SHARD", "ADD", second.Addr)
		return errors.Join(err, reply.Err())
	})
	if err != nil {
		stop()
	}
	return stop, err
}
