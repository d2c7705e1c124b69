package server

import (
	"math"
	"strconv"
	"time"

	"github.com/redoubt-db/redoubt/commit"
)

// This file decides how much history the group keeps. It runs in the housekeeping of the leader.

// History may take 1/historyKept of maxmemory.
const (
	historyKept = 4
	pastBytes   = 64 // memory of one change in history, about
)

// changesKept returns how many changes history may hold.
func (srv *Server) changesKept() int64 {
	kept := orMost(srv.conf.Int("history-max-changes"))
	if limit := srv.conf.Bytes("maxmemory"); limit > 0 {
		kept = min(kept, limit/historyKept/pastBytes)
	}
	return kept
}

// orMost returns limit, or the largest number for 0, which means no limit.
func orMost(limit int64) int64 {
	if limit == 0 {
		return math.MaxInt64
	}
	return limit
}

// retain proposes to compact history beyond history-max-age, history-max-changes and history-max-bytes. Exports under way and clients that follow
// the changes may hold that back, up to limits of their own. Only the leader does this.
func (c *chores) retain() {
	srv := c.srv
	if srv.conf.String("compaction") == "off" {
		return
	}
	if l := srv.replica.Leader(); !l.Known || !l.Self {
		return
	}
	if !srv.machine.RLock() {
		srv.machine.RUnlock()
		return
	}
	store := srv.machine.Space().Store
	current, compacted := store.Revision(), store.Compacted()
	least := store.RevisionBeforeBytes(orMost(srv.conf.Bytes("history-max-bytes")))
	target := max(store.RevisionBefore(int(srv.changesKept())), least)
	least = max(least, store.RevisionBefore(srv.changesFollowed()))
	most := store.RevisionBefore(exportHoldsMax * int(min(srv.changesKept(), math.MaxInt/exportHoldsMax)))
	servesEtcd := len(srv.machine.Space().EtcdURLs()) > 0
	srv.machine.RUnlock()
	aged := c.aged(current)
	if servesEtcd && aged > 0 {
		aged-- // etcd's clients watch from the revision that they read, and its events need the versions before it
	}
	target = max(target, aged)
	if held := srv.exports.held(); held != 0 {
		target = max(min(target, held), most)
	}
	if held, ok := srv.followedAnywhere(compacted); ok {
		target = max(min(target, held), least)
	}
	if target > compacted && target <= current {
		c.propose(0, []byte("COMPACT"), strconv.AppendUint(nil, target, 10))
	}
}

// aged returns the revision that was current history-max-age ago, or 0 if that is not known or if there is no such limit. It knows only the revisions
// that this process has sampled.
func (c *chores) aged(current uint64) (rev uint64) {
	now := c.srv.mono()
	if n := len(c.samples); n == 0 || c.samples[n-1].rev != current && now-c.samples[n-1].at >= int64(ageSample) {
		c.samples = append(c.samples, revisionAt{now, current})
	}
	age := c.srv.conf.Int("history-max-age")
	if age == 0 {
		c.samples = nil
		return 0
	}
	limit := now - age*int64(time.Millisecond)
	for len(c.samples) > 0 && c.samples[0].at <= limit {
		rev = c.samples[0].rev
		c.samples = c.samples[1:]
	}
	return rev
}

// followedAnywhere returns the newest revision to which history can be compacted without a loss for clients that follow the log of changes, on any
// member. It knows other members by their latest answers. ok is false if no client sets a limit.
func (srv *Server) followedAnywhere(compacted uint64) (rev uint64, ok bool) {
	if rev, ok = srv.heldHere(compacted); !ok {
		rev = math.MaxUint64
	}
	for _, m := range srv.machine.Members() {
		if h, fresh := srv.group.News(m.Node); fresh && h.Followed > 0 {
			rev = min(rev, max(h.Followed-1, compacted)) // a copy that compaction has passed begins again
		}
	}
	return rev, rev != math.MaxUint64
}

// pinHistory tells the writer which history eviction has to leave. Every member does this, since
// each evicts for its own writes.
func (srv *Server) pinHistory() {
	pinned := uint64(commit.NothingPinned)
	if srv.writer.Evicts() {
		_, compacted := srv.clients.Changes().Revisions()
		if rev, ok := srv.followedAnywhere(compacted); ok {
			pinned = rev
		}
		if rev := srv.exports.held(); rev != 0 {
			pinned = min(pinned, rev)
		}
	}
	srv.writer.SetPinned(pinned)
}

// changesFollowed returns how many changes may be kept for clients that follow the log of changes. These may take a quarter of the available memory.
// Their size on disk is limited by history-max-bytes.
func (srv *Server) changesFollowed() int {
	limit := srv.memory
	if most := srv.conf.Bytes("maxmemory"); most > 0 && (limit == 0 || most < limit) {
		limit = most
	}
	if limit == 0 {
		return math.MaxInt
	}
	return int(limit / historyKept / pastBytes)
}
