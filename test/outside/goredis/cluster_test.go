package goredis

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// startGroup is a group of three voters that name each other in CLUSTER SLOTS, the same one first.
func startGroup(t *testing.T, args ...string) (nodes map[string]*cluster.Node, addrs []string) {
	t.Helper()
	nodes, addrs = startVoters(t, append(args, "--cluster-enabled", "yes")...)
	for _, addr := range addrs {
		c := redis.NewClient(&redis.Options{Addr: addr})
		defer c.Close()
		process.Eventually(t, func() error {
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
	t.Parallel()
	ctx := t.Context()
	nodes, addrs := startGroup(t)
	c := redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs})
	defer c.Close()
	reader := redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs, ReadOnly: true})
	defer reader.Close()
	check(t, c.Set(ctx, "k", "before", 0), "OK")
	process.Eventually(t, func() error { return reads(ctx, reader, "before") })
	first, err := master(ctx, c)
	if err != nil || first != addrs[0] {
		t.Fatalf("the master is %s, %v, want %s", first, err, addrs[0])
	}

	nodes[first].Kill()
	process.Eventually(t, func() error { return c.Set(ctx, "k", "after", 0).Err() })
	process.Eventually(t, func() error {
		next, err := master(ctx, c)
		if err == nil && next == first {
			err = errors.New("the client still takes for the master who was killed")
		}
		return err
	})
	process.Eventually(t, func() error { return reads(ctx, reader, "after") })
}

// reads reads from replicas, which may be a moment behind.
func reads(ctx context.Context, c *redis.ClusterClient, want string) error {
	got, err := c.Get(ctx, "k").Result()
	if err == nil && got != want {
		err = fmt.Errorf("GET k = %q, want %q", got, want)
	}
	return err
}
