package core

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// The library reads entries in the middle of a step. If it read the disk for a member that lags,
// heartbeats and all clients would wait. So the storage says that it has neither those entries nor
// a snapshot at the moment, and the library sends nothing. The caller reads them in the background,
// and the library tries again.

// LogRead is a read of applied entries, which no longer change.
type LogRead struct {
	log       Log
	low, high uint64
	entries   []raftmsg.Entry
	err       error
}

// Run reads the disk. It may overlap with calls of the Core.
func (r *LogRead) Run() { r.entries, r.err = r.log.Entries(r.low, r.high, inFlightBytesMax) }

// logReadQueue has the first index of each read. There is at most one for each member.
type logReadQueue struct {
	list      []uint64
	isReading bool // the caller has taken list[0]
}

// neededIndexes returns the next entry for each of c.peers, or 0 if that member does not answer.
func (c *Core) neededIndexes() []uint64 {
	indexes := make([]uint64, len(c.peers))
	c.node.WithProgress(func(id uint64, _ raft.ProgressType, progress tracker.Progress) {
		if i := slices.Index(c.peers, c.peer(id)); i >= 0 && c.isLeader() && c.now-c.peers[i].contactAt < c.cfg.ElectionTimeout {
			indexes[i] = progress.Next
		}
	})
	return indexes
}

// planLogReads queues the reads that members need, and frees the entries that none needs.
func (c *Core) planLogReads() {
	s, q, needed := &c.storage, &c.logReads, c.neededIndexes()
	s.hasMissed = false
	s.loaded = slices.DeleteFunc(s.loaded, func(entries []*pb.Entry) bool {
		return !slices.ContainsFunc(needed, func(index uint64) bool { return entriesFrom(entries, index) != nil })
	})
	for _, index := range needed {
		isMissing := s.baseIndex < index && index <= c.appliedIndex && s.inMemory(index) == nil
		if isMissing && !slices.Contains(q.list, index) && len(q.list) < len(c.peers) {
			q.list = append(q.list, index)
		}
	}
}

// HasLogRead reports whether TakeLogRead would return a read.
func (c *Core) HasLogRead() bool { return len(c.logReads.list) > 0 && !c.logReads.isReading }

// TakeLogRead returns the next read. It returns nil if there is none, or if LogReadDone has not
// been called for the previous one.
func (c *Core) TakeLogRead() *LogRead {
	if !c.HasLogRead() {
		return nil
	}
	c.logReads.isReading = true
	return &LogRead{log: c.cfg.Log, low: c.logReads.list[0], high: c.appliedIndex + 1}
}

// LogReadDone reports that the read from TakeLogRead has run.
func (c *Core) LogReadDone(now time.Duration, r *LogRead) {
	c.now = now
	c.logReads = logReadQueue{list: c.logReads.list[1:]}
	s := &c.storage
	if !c.isLeader() || c.closed || r.low <= s.baseIndex {
		return
	}
	s.loaded = append(s.loaded, s.checked(r.low, r.entries, r.err))
	for i, index := range c.neededIndexes() {
		if index == r.low { // the member's next response would have the same effect
			c.step(toRaft(&raftmsg.Message{Type: raftmsg.HeartbeatResp, From: c.peers[i].id, To: c.cfg.NodeID, Term: c.state.Term}))
		}
	}
	c.process()
}
