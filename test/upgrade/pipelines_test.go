package upgrade

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/pipelines"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

const pipelinesMin = 10 // that every client completes without an error between two steps of a test

// pipelineLoad has a plain client at each node of a cluster, with keys in all shards.
type pipelineLoad struct {
	t         *testing.T
	nodes     []*cluster.Node
	clients   []*pipelines.Client
	completed []atomic.Int64
	splits    atomic.Bool // commands and transactions span slots
	stop      func()
}

func startPipelines(t *testing.T, nodes []*cluster.Node, tags ...string) *pipelineLoad {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	l := &pipelineLoad{t: t, nodes: nodes, completed: make([]atomic.Int64, len(nodes)), stop: func() { cancel(); running.Wait() }}
	for i, n := range nodes {
		c := pipelines.New(pipelines.Options{Address: n.Addr, Prefix: fmt.Sprint("pipelines:", i), Tags: tags,
			Random: rand.New(rand.NewPCG(*seed, uint64(i))), ReplyMax: waitMax})
		l.clients = append(l.clients, c)
		t.Cleanup(c.Close)
		running.Go(func() {
			for pace := time.Tick(retryPause); ctx.Err() == nil && !t.Failed(); <-pace {
				if ok, violation := c.Send(l.splits.Load()); violation != nil {
					t.Error(violation)
				} else if ok {
					l.completed[i].Add(1)
				}
			}
		})
	}
	t.Cleanup(l.stop)
	return l
}

func (l *pipelineLoad) awaitProgress() {
	l.t.Helper()
	for i := range l.completed {
		l.completed[i].Store(0)
	}
	for i, n := range l.nodes {
		process.Await(l.t, "pipelines succeed at "+n.Addr(), func() bool { return l.completed[i].Load() >= pipelinesMin || l.t.Failed() })
	}
}

// finish stops the clients, and checks the last writes of all keys.
func (l *pipelineLoad) finish() {
	l.t.Helper()
	l.stop()
	for i, c := range l.clients {
		if ok, violation := c.ReadAll(); !ok {
			l.t.Errorf("the last reads at %s fail: %v", l.nodes[i].Addr(), violation)
		}
	}
}
