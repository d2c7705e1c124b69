package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/backup"
	"github.com/redoubt-db/redoubt/internal/client"
)

// addShardTimeout is longer than the timeouts of the calls that RAFT SHARD ADD makes.
const addShardTimeout = 2 * time.Minute

// runAddShards does RAFT SHARD ADD and BALANCE where there is no redis-cli, as in the container
// image. It can be repeated until it succeeds.
func runAddShards(args []string) error {
	flags := toolFlags("add-shards", "add-shards [--from HOST:PORT] [--rejoin] HOST:PORT...")
	from := remoteFlags(flags, "127.0.0.1:6379", "client `address` of a member of the first shard")
	rejoins := flags.Bool("rejoin", false, "first connect those of the groups that were restored from backups of one cluster")
	if err := parseLeadingFlags(flags, args); err != nil {
		return err
	}
	remote, err := from()
	if err != nil {
		return err
	}
	if flags.NArg() == 0 || slices.ContainsFunc(flags.Args(), func(arg string) bool { return strings.HasPrefix(arg, "-") }) {
		return errors.New("after the options, give the client address of one member of each group; see redoubt add-shards --help")
	}
	if *rejoins {
		err = rejoinShards(remote, flags.Args())
	}
	if err == nil {
		err = addShards(remote, flags.Args())
	}
	if err != nil {
		return fmt.Errorf("add-shards: %w", err)
	}
	return nil
}

// rejoinShards sends RAFT SHARD REJOIN to each group, with the addresses of the others.
func rejoinShards(first backup.Remote, addresses []string) error {
	all := append([]string{first.Address}, addresses...)
	for i, address := range all {
		to := first
		to.Address = address
		c, err := client.Dial(to, dialTimeout)
		if err != nil {
			return err
		}
		_, err = c.Do(addShardTimeout, slices.Concat([]string{"RAFT", "SHARD", "REJOIN"}, all[:i], all[i+1:])...)
		if c.Close(); err != nil && !strings.Contains(err.Error(), "not a shard that was restored") {
			return fmt.Errorf("%s: %w", address, err)
		}
	}
	return nil
}

func addShards(first backup.Remote, addresses []string) error {
	c, err := client.Dial(first, dialTimeout)
	if err != nil {
		return err
	}
	defer c.Close()
	// A user who may not read the configuration gets no warning.
	if r, _ := c.Do(addShardTimeout, "CONFIG", "GET", "sentinel-port"); client.Number(r.Pairs()["sentinel-port"]) != 0 {
		fmt.Fprintln(os.Stderr, "Warning: sentinel-port is set, but shards refuse Sentinel lookups. "+
			"Such clients need one address or cluster mode instead.")
	}
	for _, address := range addresses { // for a shard that was added before, ADD only records its addresses
		if _, err := c.Do(addShardTimeout, "RAFT", "SHARD", "ADD", address); err != nil {
			return err
		}
	}
	list, err := listShards(first)
	if err != nil {
		return err
	}
	fmt.Printf("The cluster has %d shards\n", len(list))
	if !slices.ContainsFunc(list, func(s shardRow) bool { return s["slots"] == "" && s["wanted"] == "" }) {
		return nil
	}
	if _, err := c.Do(addShardTimeout, "RAFT", "SHARD", "BALANCE"); err != nil {
		return err
	}
	fmt.Println("Slots are moving to the new shards; redoubt status shows the progress")
	return nil
}
