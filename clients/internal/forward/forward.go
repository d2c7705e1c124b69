// Package forward sends the commands of a plain client to their shards, as a cluster client would,
// and passes the replies on. That includes the node's own shard: a slot may leave before a command
// is applied, and then the command has to be sent again.
//
//	Sender -- part -- stream ==== shared link ==== stream -- proxy session   in another shard
//	       \- part -- stream ====   loopback  ==== stream -- proxy session   on the same loop
//
// Commands travel in rounds: see package router. A client adds them while it parses, also to a
// round in flight. A Request has a round to itself, and its client waits: see request.go.
//
// # Goroutines
//
// Only the client's event loop calls this package. Timers and the goroutines of links post to it.
package forward

import (
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/links"
	"github.com/redoubt-db/redoubt/clients/internal/mux"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/shards"
	"github.com/redoubt-db/redoubt/shards/router"
)

// Env is what the senders of one loop use of their node.
type Env struct {
	Cluster  *shards.Cluster
	Table    func() *slot.Table
	Timeout  func() time.Duration // write-timeout
	StayTime func() time.Duration // see abandon.go
	Splits   func() bool          // cross-shard is split
	Now      func() time.Duration // monotonic; when the loop's pass began
	Post     func(func())
	Accept   func(*mux.Stream) mux.Handler // returns a proxy for this node's own shard
}

// Links is what the senders of one loop share.
type Links struct {
	Env
	pool     *links.Pool
	loopback *links.Link

	// popPool has the links for blocking pops. Such a link outlasts the election of another leader:
	// the member may only be paused, and an error would end a worker's loop. Other writes cannot
	// share it. They are given up sooner, and only a closed socket keeps the member from running
	// them when it resumes.
	popPool    *links.Pool
	queuedPops map[uint64][]func() // by shard: see queuePop

	dueFlushes, runningFlushes []func()
	spareRounds                sync.Pool
}

// NewLinks connects to no shard yet.
func NewLinks(env Env) *Links {
	l := &Links{Env: env, queuedPops: map[uint64][]func(){}}
	l.spareRounds.New = func() any { return &router.Round{} }
	l.loopback = links.Loopback(env.Accept, l.ScheduleFlush)
	o := links.Options{
		Addresses: env.Cluster.LinkAddresses, Dial: env.Cluster.DialLink, Timeout: env.Timeout, ServesWithout: env.Cluster.ServesWithout,
		OnSuspect: func(s *mux.Stream) { s.Handler().(*stream).onSuspect() },
		Go:        env.Cluster.Go, Post: env.Post, ScheduleFlush: l.ScheduleFlush,
	}
	l.pool = links.New(o)
	o.OutlastsLeader, o.Addresses = true, l.healthyAddress
	l.popPool = links.New(o)
	return l
}

// to returns nil if the shard has no members.
func (l *Links) to(t *slot.Table, shard uint64) *links.Link {
	if shard == t.Self {
		return l.loopback
	}
	return l.pool.To(shard)
}

// ScheduleFlush makes the next Flush call a function.
func (l *Links) ScheduleFlush(flush func()) { l.dueFlushes = append(l.dueFlushes, flush) }

// HasOutput reports whether Flush has something to do.
func (l *Links) HasOutput() bool { return len(l.dueFlushes) > 0 }

// Flush sends the output of the links. On the loopback, that may cause more.
func (l *Links) Flush() {
	l.runningFlushes, l.dueFlushes = l.dueFlushes, l.runningFlushes[:0]
	for _, flush := range l.runningFlushes {
		flush()
	}
	clear(l.runningFlushes)
}
