package clients

import (
	"github.com/redoubt-db/redoubt/clients/internal/links"
	"github.com/redoubt-db/redoubt/clients/internal/mux"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/shards/router"
)

const (
	// linkPassesMax is how often a loop flushes its links before it serves its sockets again. On
	// the loopback, each flush may cause another.
	linkPassesMax = 4
	// spareRoundBytesMax bounds the memory of the rounds that a loop keeps for its next ones.
	spareRoundBytesMax = 4 << 20
)

// shardLinks is what the sessions of one loop share to forward their commands.
type shardLinks struct {
	loop     *loop
	pool     *links.Pool
	loopback *links.Link // to this node's own shard

	dueFlushes, runningFlushes []func()

	spareRounds     []*router.Round
	spareRoundBytes int
}

func (sl *shardLinks) init(l *loop) {
	cluster := l.svc.node.Shards
	sl.loop = l
	sl.loopback = links.Loopback(func(s *mux.Stream) mux.Handler { return &proxyConn{Stream: s, loop: l} }, sl.scheduleFlush)
	sl.pool = links.New(links.Options{
		Addresses: cluster.LinkAddresses,
		Dial:      cluster.DialLink,
		Timeout:   l.svc.writer.Timeout,
		OnSuspect: func(s *mux.Stream) { s.Handler().(*shardStream).onSuspect() },
		Go:        cluster.Go, Post: l.post, ScheduleFlush: sl.scheduleFlush,
	})
}

// to returns nil if the shard has no members, or is unsupported.
func (sl *shardLinks) to(t *slot.Table, shard uint64) *links.Link {
	if shard == t.Self {
		return sl.loopback
	}
	if sl.isUnsupported(t, shard) {
		return nil
	}
	return sl.pool.To(shard)
}

// isUnsupported reports whether a shard still has members that know no links.
func (sl *shardLinks) isUnsupported(t *slot.Table, shard uint64) bool {
	return shard != t.Self && sl.pool.Healthy(shard) == nil && sl.loop.svc.node.Shards.LacksLinks(shard)
}

func (sl *shardLinks) scheduleFlush(flush func()) { sl.dueFlushes = append(sl.dueFlushes, flush) }

// flush sends the output of the links, and the replies that result from it.
func (sl *shardLinks) flush() {
	for range linkPassesMax {
		sl.runningFlushes, sl.dueFlushes = sl.dueFlushes, sl.runningFlushes[:0]
		for _, flush := range sl.runningFlushes {
			flush()
		}
		clear(sl.runningFlushes)
		sl.loop.flushSockets()
		if sl.loop.flush(); len(sl.dueFlushes) == 0 {
			return
		}
	}
	sl.loop.post(func() {})
}

func (sl *shardLinks) newRound() *router.Round {
	last := len(sl.spareRounds) - 1
	if last < 0 {
		return &router.Round{}
	}
	r := sl.spareRounds[last]
	sl.spareRounds[last], sl.spareRounds = nil, sl.spareRounds[:last]
	sl.spareRoundBytes -= r.CapacityBytes()
	return r
}

func (sl *shardLinks) recycle(r *router.Round) {
	if r.Reset(); sl.spareRoundBytes+r.CapacityBytes() <= spareRoundBytesMax {
		sl.spareRounds, sl.spareRoundBytes = append(sl.spareRounds, r), sl.spareRoundBytes+r.CapacityBytes()
	}
}
