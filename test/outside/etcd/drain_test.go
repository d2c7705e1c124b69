package etcd

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// TestStopAnswersEveryPut: a node that stops leaves no executed write without its reply.
func TestStopAnswersEveryPut(t *testing.T) {
	dir := t.TempDir()
	address, server := startRedoubtIn(t, dir)
	ctx, cancel := context.WithCancel(within(t))
	defer cancel()
	c := dial(t, address)
	var acknowledged atomic.Int64
	var writers sync.WaitGroup
	for range 8 {
		writers.Go(func() {
			for ctx.Err() == nil {
				if _, err := c.Put(ctx, "count", ""); err == nil {
					acknowledged.Add(1)
				}
			}
		})
	}
	process.Await(t, "the clients write", func() bool { return acknowledged.Load() > 100 })
	if err := server.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	address, _ = startRedoubtIn(t, dir) // at another port
	cancel()
	writers.Wait()
	if version := must(dial(t, address).Get(within(t), "count")).Kvs[0].Version; version != acknowledged.Load() {
		t.Errorf("%d puts were executed, and %d answered", version, acknowledged.Load())
	}
}
