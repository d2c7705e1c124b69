package goredis

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// until polls, since clients and nodes learn of each other at no particular moment.
func until(t *testing.T, holds func() error) {
	t.Helper()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	err := holds()
	for end := time.Now().Add(time.Minute); err != nil; err = holds() {
		if time.Now().After(end) {
			t.Fatal(err)
		}
		<-tick.C
	}
}

// startGroupAs starts three nodes with a command line, and waits until all of them are voters.
func startGroupAs(t *testing.T, command string) (nodes map[string]*server, addrs []string) {
	t.Helper()
	nodes = map[string]*server{}
	for range 3 {
		s := startAs(t, command)
		nodes[s.addr()], addrs = s, append(addrs, s.addr())
		command, _, _ = strings.Cut(command, " --join")
		command += " --join " + addrs[0]
	}
	for _, addr := range addrs {
		c := redis.NewClient(&redis.Options{Addr: addr})
		defer c.Close()
		until(t, func() error {
			members, err := c.Do(t.Context(), "RAFT", "MEMBERS").Result()
			if err != nil || strings.Count(fmt.Sprint(members), "voter") != 3 {
				return fmt.Errorf("%s: RAFT MEMBERS = %v, %v, want three voters", addr, members, err)
			}
			return nil
		})
	}
	return nodes, addrs
}

// startGroup is a group of three voters that name each other in CLUSTER SLOTS, the same one first.
func startGroup(t *testing.T) (nodes map[string]*server, addrs []string) {
	t.Helper()
	nodes, addrs = startGroupAs(t, command+" --cluster-enabled yes")
	for _, addr := range addrs {
		c := redis.NewClient(&redis.Options{Addr: addr})
		defer c.Close()
		until(t, func() error {
			slots, err := c.ClusterSlots(t.Context()).Result()
			if err != nil || len(slots) != 1 || len(slots[0].Nodes) != 3 || slots[0].Nodes[0].Addr != addrs[0] {
				return fmt.Errorf("%s: CLUSTER SLOTS = %v, %v, want three nodes, and %s first", addr, slots, err, addrs[0])
			}
			return nil
		})
	}
	return nodes, addrs
}

// master is the address to which the client sends writes.
func master(ctx context.Context, c *redis.ClusterClient) (string, error) {
	node, err := c.MasterForKey(ctx, "k")
	if err != nil {
		return "", err
	}
	return node.Options().Addr, nil
}

// TestClusterClient: with cluster-enabled a client for Redis Cluster finds all nodes, reads from
// those that follow, and goes on with the next leader when the first is killed.
func TestClusterClient(t *testing.T) {
	if os.Getenv("REDOUBT_SERVER") != "" {
		t.Skip("needs a group of nodes")
	}
	ctx := t.Context()
	nodes, addrs := startGroup(t)
	c := redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs})
	defer c.Close()
	reader := redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs, ReadOnly: true})
	defer reader.Close()
	check(t, c.Set(ctx, "k", "before", 0), "OK")
	until(t, func() error { return reads(ctx, reader, "before") })
	first, err := master(ctx, c)
	if err != nil || first != addrs[0] {
		t.Fatalf("the master is %s, %v, want %s", first, err, addrs[0])
	}

	nodes[first].kill()
	until(t, func() error { return c.Set(ctx, "k", "after", 0).Err() })
	until(t, func() error {
		next, err := master(ctx, c)
		if err == nil && next == first {
			err = errors.New("the client still takes for the master who was killed")
		}
		return err
	})
	until(t, func() error { return reads(ctx, reader, "after") })
}

// reads reads from replicas, which may be a moment behind.
func reads(ctx context.Context, c *redis.ClusterClient, want string) error {
	got, err := c.Get(ctx, "k").Result()
	if err == nil && got != want {
		err = fmt.Errorf("GET k = %q, want %q", got, want)
	}
	return err
}
