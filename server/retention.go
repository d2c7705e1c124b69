package server

import (
	"math"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/server/internal/diskspace"
)

// This file decides how much history the group retains. It runs in the leader's housekeeping.

// History may take 1/historyMemoryDivisor of maxmemory.
const (
	historyMemoryDivisor = 4
	bytesPerChange       = 64 // approximate memory of one change in history
)

// retainedChangesMax returns how many changes history may contain.
func (srv *Server) retainedChangesMax() int64 {
	retained := zeroAsUnlimited(srv.conf.Int("history-max-changes"))
	if limit := srv.conf.Bytes("maxmemory"); limit > 0 {
		retained = min(retained, limit/historyMemoryDivisor/bytesPerChange)
	}
	return retained
}

// zeroAsUnlimited returns limit, or the largest number for 0, which means no limit.
func zeroAsUnlimited(limit int64) int64 {
	if limit == 0 {
		return math.MaxInt64
	}
	return limit
}

// enforceRetention proposes to compact history beyond history-max-age, history-max-changes and
// history-max-bytes. Active exports and consumers of the change feed may delay that, up to limits
// of their own. Only the leader does this.
func (ma *maintenance) enforceRetention() {
	srv := ma.srv
	if srv.conf.String("compaction") == "off" {
		return
	}
	if l := srv.replica.Leader(); !l.Known || !l.IsSelf {
		return
	}
	smallDiskLimit := ma.smallDiskHistoryBytesMax()
	if !srv.machine.RLock() {
		srv.machine.RUnlock()
		return
	}
	store := srv.machine.Space().Store
	current, compacted := store.Revision(), store.Compacted()
	consumerFloor := store.RevisionBeforeBytes(zeroAsUnlimited(srv.conf.Bytes("history-max-bytes")))
	target := max(store.RevisionBefore(int(srv.retainedChangesMax())), consumerFloor)
	if smallDiskLimit > 0 {
		target = max(target, store.RevisionBeforeBytes(smallDiskLimit))
	}
	consumerFloor = max(consumerFloor, store.RevisionBefore(srv.consumerChangesMax()))
	exportFloor := store.RevisionBefore(exportHistoryFactor * int(min(srv.retainedChangesMax(), math.MaxInt/exportHistoryFactor)))
	servesEtcd := len(srv.machine.Space().EtcdURLs()) > 0
	srv.machine.RUnlock()
	aged := ma.revisionAtMaxAge(current)
	if servesEtcd && aged > 0 {
		aged-- // etcd's clients watch from the revision that they read, and its events need the versions before it
	}
	target = max(target, aged)
	if pinned := ma.recedingPin.rev.Load(); pinned != 0 && srv.writer.Evicts() {
		target = min(target, max(pinned, exportFloor, consumerFloor))
	}
	if pinned := srv.exports.oldestPinned(); pinned != 0 {
		target = max(min(target, pinned), exportFloor)
	}
	if pinned, ok := srv.groupCompactionLimit(compacted); ok {
		target = max(min(target, pinned), consumerFloor)
	}
	if target > compacted && target <= current {
		ma.proposeCompaction(target)
	}
}

// smallDiskHistoryBytesMax returns 0 for no limit. A dump that nobody has asked for must cost no
// history, so its space counts as free. Both are measured now, since a save changes them quickly.
func (ma *maintenance) smallDiskHistoryBytesMax() int64 {
	srv := ma.srv
	if srv.smallDisk == (diskspace.SmallDisk{}) || srv.isInMemory() {
		return srv.oldValuesBytesMax()
	}
	freeBytes, err := diskspace.Free(srv.conf.String("dir"))
	if err != nil {
		return 0
	}
	return srv.smallDisk.HistoryBytesMax(srv.conf, freeBytes+srv.redisFiles.extraBytes())
}

func (ma *maintenance) proposeCompaction(rev uint64) {
	ma.propose(0, []byte("COMPACT"), strconv.AppendUint(nil, rev, 10))
}

// revisionAtMaxAge returns the revision that was current history-max-age ago, or 0 if that is not
// known or if there is no such limit. It knows only the revisions that this process has sampled.
func (ma *maintenance) revisionAtMaxAge(current uint64) (rev uint64) {
	now := ma.srv.mono()
	if n := len(ma.revisionSamples); n == 0 || ma.revisionSamples[n-1].rev != current &&
		now-ma.revisionSamples[n-1].atNanos >= int64(ageSampleInterval) {
		ma.revisionSamples = append(ma.revisionSamples, revisionSample{now, current})
	}
	age := ma.srv.conf.Int("history-max-age")
	if age == 0 {
		ma.revisionSamples = nil
		return 0
	}
	limit := now - age*int64(time.Millisecond)
	for len(ma.revisionSamples) > 0 && ma.revisionSamples[0].atNanos <= limit {
		rev = ma.revisionSamples[0].rev
		ma.revisionSamples = ma.revisionSamples[1:]
	}
	return rev
}

// groupCompactionLimit returns the newest revision to which history can be compacted without a loss
// for consumers of the change feed on any member. For other members it uses their latest hello. ok
// is false if no consumer sets a limit.
func (srv *Server) groupCompactionLimit(compacted uint64) (rev uint64, ok bool) {
	if rev, ok = srv.localCompactionLimit(compacted); !ok {
		rev = math.MaxUint64
	}
	for _, m := range srv.machine.Members() {
		if h, fresh := srv.group.RecentStatus(m.NodeID); fresh && h.FeedCompactionLimit > 0 {
			rev = min(rev, max(h.FeedCompactionLimit-1, compacted)) // a copy that compaction has passed starts again
		}
	}
	return rev, rev != math.MaxUint64
}

// pinHistory tells the writer which history eviction must not compact. Every member does this,
// since each evicts for its own writes.
func (ma *maintenance) pinHistory() {
	srv, pinned := ma.srv, uint64(commit.NothingPinned)
	if srv.writer.Evicts() {
		current, compacted := srv.clients.Changes().Revisions()
		if rev, ok := srv.groupCompactionLimit(compacted); ok {
			pinned = rev
		}
		pinned = ma.recentPins.add(pinned, srv.mono(), srv.replica.Leader().Known)
		if rev := srv.exports.oldestPinned(); rev != 0 {
			pinned = min(pinned, rev)
		}
		if srv.isInMemory() {
			pinned = ma.recedingPin.follow(pinned, current, compacted)
		}
	}
	srv.writer.SetPinned(pinned)
}

// recedingPin releases pinned history gradually, in a cache in memory. All at once, the next writes
// would wait until it is freed.
type recedingPin struct {
	rev         atomic.Uint64 // 0 if nothing is pinned
	lastCurrent uint64        // of the previous call of follow
}

// recededRevsMin is how many revisions each call of follow releases in a cache without writes.
const recededRevsMin = 1000

// follow returns a pin that moves toward the wanted one, one and a half times as fast as the store.
func (p *recedingPin) follow(wanted, current, compacted uint64) uint64 {
	written := current - min(current, p.lastCurrent)
	p.lastCurrent = current
	if rev := p.rev.Load(); rev != 0 {
		if next := max(rev, compacted) + written + written/2 + recededRevsMin; next < current {
			wanted = min(wanted, next)
		}
	}
	if wanted == commit.NothingPinned {
		p.rev.Store(0)
	} else {
		p.rev.Store(wanted)
	}
	return wanted
}

// pinGrace is how long history stays pinned at least, after no member reports a need for it.
const pinGrace = 2 * time.Second

// recentPins bridges the time in which a reader moves to another member: the backup after a change
// of the leader, or a consumer that reconnects. The others learn of that only with their next
// hello.
type recentPins struct {
	previous, current uint64 // the lowest revisions of the last two periods of pinGrace
	periodEndNanos    int64
}

// add returns the lowest of the recent revisions. No period ends without a leader.
func (p *recentPins) add(rev uint64, nowNanos int64, hasLeader bool) uint64 {
	if p.periodEndNanos == 0 {
		p.previous, p.current = rev, rev
	}
	if hasLeader && nowNanos >= p.periodEndNanos {
		p.previous, p.current = p.current, rev
	}
	if !hasLeader || nowNanos >= p.periodEndNanos {
		p.periodEndNanos = nowNanos + int64(pinGrace)
	}
	p.current = min(p.current, rev)
	return min(p.previous, p.current)
}

// consumerChangesMax returns how many changes may be retained for consumers of the change feed.
// These may take a quarter of the available memory. Their size on disk is limited by
// history-max-bytes.
func (srv *Server) consumerChangesMax() int {
	limit := srv.memoryLimitBytes
	if maxMemory := srv.conf.Bytes("maxmemory"); maxMemory > 0 && (limit == 0 || maxMemory < limit) {
		limit = maxMemory
	}
	if limit == 0 {
		return math.MaxInt
	}
	return int(limit / historyMemoryDivisor / bytesPerChange)
}
