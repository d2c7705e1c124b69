package clients

import (
	"runtime"
	"slices"
)

// A single node syncs the Raft log while the state machine applies the same entries
// (see package commit), so reads can see writes that are not on disk yet. A reply therefore waits
// for the sync that was in progress when the reply was built, unless that sync covers only later
// entries.
//
// For example, the loop reads 50 SETs. They are written as one batch, and its sync starts. The
// machine applies the batch, and the loop withholds the 50 replies. The end of the sync is an
// ordinary event on the first loop, which then sends the replies.

// repliesAwaitingSync marks a session's replies, up to an offset, as waiting for a sync.
type repliesAwaitingSync struct {
	session        *Session
	syncNumber     uint64 // number of the sync: see replica.Unsynced
	endOffset      int64  // offset after the last of these replies: see replyqueue.Queue
	waitStartNanos int64  // when the wait began, in monotonic nanoseconds
}

// onSyncDone handles the end of a sync. The first loop calls it.
func (svc *Service) onSyncDone() {
	svc.replica.ReapSync()
	svc.writer.Batcher.Synced()
	if runtime.GOMAXPROCS(0) == 1 {
		runtime.Gosched() // lets the next sync start now instead of when this loop becomes idle
	}
	for i, l := range svc.servingLoops() {
		switch {
		case i == 0:
			l.releaseWithheld()
		case l.wantsSyncSignal.Swap(false):
			l.post(l.releaseWithheld)
		}
	}
}

// withhold marks the replies of s as waiting for the log's sync, and reports whether they have to
// wait. releaseWithheld sends them.
func (l *loop) withhold(s *Session) bool {
	sync, inProgress := l.svc.replica.Unsynced()
	if !inProgress || l.hasSynced(sync) {
		return false
	}
	l.repliesAwaitingSync = append(l.repliesAwaitingSync, repliesAwaitingSync{s, sync, s.replies.End(), l.svc.mono()})
	return true
}

// expireWithheld closes the clients whose replies have waited for the disk longer than
// write-timeout. Their commands were applied, but it is unknown whether the effects will survive a
// crash of this node, which is exactly what a lost connection means to a client. Maintain calls it
// periodically.
func (svc *Service) expireWithheld() {
	before := svc.mono() - int64(svc.writer.Timeout())
	for _, l := range svc.loops {
		l.post(func() { l.expireWithheld(before) })
	}
}

func (l *loop) expireWithheld(before int64) {
	if len(l.repliesAwaitingSync) == 0 || l.repliesAwaitingSync[0].waitStartNanos > before {
		return
	}
	l.svc.log.Warn("closing clients: syncing the Raft log has taken longer than write-timeout")
	for i := range l.repliesAwaitingSync {
		if h := &l.repliesAwaitingSync[i]; h.waitStartNanos <= before {
			h.session.close()
		}
	}
}

// hasSynced reports whether a sync has finished. It asks the kernel at most once per flush, and
// returns false after that. If it misses the end of the sync, releaseWithheld is called soon
// anyway.
func (l *loop) hasSynced(sync uint64) bool {
	if l.syncChecked {
		return false
	}
	l.syncChecked = true
	return l.svc.replica.Synced(sync)
}

// awaitSync ensures that releaseWithheld is called if replies are withheld. The first loop is
// signalled at the end of every sync. The other loops set wantsSyncSignal. If the sync finished
// before they set it, awaitSync posts releaseWithheld itself.
func (l *loop) awaitSync() {
	if len(l.repliesAwaitingSync) == 0 || l.index == 0 {
		return
	}
	l.wantsSyncSignal.Store(true)
	if _, inProgress := l.svc.replica.Unsynced(); !inProgress {
		l.post(l.releaseWithheld)
	}
}

// releaseWithheld sends the withheld replies whose sync has finished. The others wait for a later
// sync.
func (l *loop) releaseWithheld() {
	l.enter()
	n := 0
	for ; n < len(l.repliesAwaitingSync) && l.svc.replica.Synced(l.repliesAwaitingSync[n].syncNumber); n++ {
		h := &l.repliesAwaitingSync[n]
		h.session.sendUpTo(h.endOffset)
		h.session = nil
	}
	l.repliesAwaitingSync = slices.Delete(l.repliesAwaitingSync, 0, n)
	l.awaitSync()
	l.leave()
}

// sendUpTo writes the replies up to the offset end. If no replies remain, it continues as flush
// does.
func (s *Session) sendUpTo(end int64) {
	switch {
	case s.closed || end <= s.replies.SentBytes():
	case end < s.replies.End():
		s.send(end)
	default:
		s.write()
	}
}
