package clients

import (
	"runtime"
	"slices"
)

// A node that is alone in its cluster syncs Raft's log while the machine applies the same entries (replica.SyncBeside). So reads see writes that are
// not on the disk yet. Therefore a reply waits for the sync that was under way when the reply was made, unless that sync covers only later entries.
//
//	the loop reads 50 SETs; one batch is written, its sync begins; the machine applies it, the loop has 50 replies and withholds
//	them; the sync ends, which is an event of the first loop like any other; the replies leave

// withheld marks the replies of a session up to a position as waiting for a sync.
type withheld struct {
	s    *Session
	sync uint64 // number of the sync: see replica.Unsynced
	end  int64  // position behind the last of these replies, as Session.left counts
	at   int64  // when the wait began, in monotonic nanoseconds
}

// synced handles the end of a sync. The first loop calls it.
func (svc *Service) synced() {
	svc.replica.Notice()
	svc.writer.Batcher.Synced()
	if runtime.GOMAXPROCS(0) == 1 {
		runtime.Gosched() // lets the next sync begin now, and not only when this loop has nothing more to do
	}
	for i, l := range svc.servingLoops() {
		switch {
		case i == 0:
			l.release()
		case l.withholds.Swap(false):
			l.post(l.release)
		}
	}
}

// withhold marks the replies of s as waiting for the log's sync, and reports whether they have to wait. release sends them.
func (l *loop) withhold(s *Session) bool {
	sync, under := l.svc.replica.Unsynced()
	if !under || l.hasSynced(sync) {
		return false
	}
	l.held = append(l.held, withheld{s, sync, s.left + int64(s.long.Len()+len(s.out)), l.svc.mono()})
	return true
}

// giveUpWithheld closes the clients whose replies have waited for the disk longer than write-timeout. Their commands were applied, but nobody knows
// whether the effects will survive a crash of this node. A lost connection tells a client just that. Housekeeping calls giveUpWithheld now and then.
func (svc *Service) giveUpWithheld() {
	before := svc.mono() - int64(svc.writer.Timeout())
	for _, l := range svc.loops {
		l.post(func() { l.giveUpWithheld(before) })
	}
}

func (l *loop) giveUpWithheld(before int64) {
	if len(l.held) == 0 || l.held[0].at > before {
		return
	}
	l.svc.log.Warn("clients are closed, as the disk has not taken the Raft log for longer than write-timeout")
	for i := range l.held {
		if h := &l.held[i]; h.at <= before {
			h.s.close()
		}
	}
}

// hasSynced reports whether a sync has ended. It asks the system at most once for each flush, and returns false after that. If it misses the end of the
// sync, release is soon called anyway.
func (l *loop) hasSynced(sync uint64) bool {
	if l.asked {
		return false
	}
	l.asked = true
	return l.svc.replica.Synced(sync)
}

// awaitSync ensures that release is called if replies are withheld. The first loop is signalled at the end of every sync. The other loops set
// withholds to be called then. If the sync has ended before they set it, awaitSync posts release itself.
func (l *loop) awaitSync() {
	if len(l.held) == 0 || l.index == 0 && !l.secure {
		return
	}
	l.withholds.Store(true)
	if _, under := l.svc.replica.Unsynced(); !under {
		l.post(l.release)
	}
}

// release sends the withheld replies whose sync has ended. The others wait for a later sync.
func (l *loop) release() {
	l.enter()
	n := 0
	for ; n < len(l.held) && l.svc.replica.Synced(l.held[n].sync); n++ {
		h := &l.held[n]
		h.s.leave(h.end)
		h.s = nil
	}
	l.held = slices.Delete(l.held, 0, n)
	l.awaitSync()
	l.leave()
}

// leave writes the replies up to the position end. If no replies remain, it goes on as flush does.
func (s *Session) leave(end int64) {
	n := int(end - s.left)
	if s.closed || n <= 0 {
		return
	}
	long := min(n, s.long.Len())
	s.sendLong(long)
	if n -= long; n >= len(s.out) {
		s.write()
		return
	}
	s.send(s.out[:n])
	s.out = s.out[:copy(s.out, s.out[n:])]
}
