package server

import (
	"errors"
	"runtime"
	"slices"

	"github.com/redoubt-db/redoubt/replica/aio"
)

// A node that is alone in its cluster syncs Raft's log while the machine applies the same entries (replica.SyncBeside). So reads see writes that are
// not on the disk yet. Therefore a reply waits for the sync that was under way when the reply was made, unless that sync covers only later entries.
//
//	the loop reads 50 SETs; one batch is written, its sync begins; the machine applies it, the loop has 50 replies and withholds
//	them; the sync ends, which is an event of the first loop like any other; the replies leave

// besideLeast is the least number of requests in a batch whose sync runs beside apply. Such a sync ends some tens of microseconds later than a sync
// that is waited for. Applying a few requests takes less time than that, so for them it would only delay the replies.
const besideLeast = 8

// withheld marks the replies of a session up to a position as waiting for a sync.
type withheld struct {
	s    *session
	sync uint64 // number of the sync: see replica.Unsettled
	end  int64  // position behind the last of these replies, as session.left counts
	at   int64  // when the wait began, in monotonic nanoseconds
}

// syncBeside has the log synced beside apply from now on. hear makes the first loop call a function whenever an eventfd is signalled. On a system
// without asynchronous IO the log is still synced before apply.
func (srv *Server) syncBeside(hear func(fd int, fn func()) error) error {
	syncer, err := aio.New()
	if errors.Is(err, aio.ErrNone) {
		srv.log.Debug("the Raft log is not synced beside", "err", err)
		return nil
	}
	if err != nil {
		return err
	}
	if err := hear(syncer.Event(), srv.synced); err != nil {
		syncer.Close()
		return err
	}
	srv.syncer = syncer
	srv.besides.Store(srv.replica)
	return srv.replica.SyncBeside(syncer, besideLeast)
}

// endBeside has the log synced before apply again, and releases the replies that waited for the last sync beside it.
func (srv *Server) endBeside() {
	if srv.syncer == nil {
		return
	}
	_ = srv.replica.SyncBeside(nil, 0) // an error has been reported already, and ends the node
	srv.batcher.Synced()
	for _, l := range srv.loops {
		l.post(l.release)
	}
}

// settleLog returns when the log entries of everything applied are on the disk. The engine calls it before it writes to the disk itself. Otherwise
// the store could be ahead of its log after a crash, and would take new entries for entries that it has applied.
func (srv *Server) settleLog() {
	if r := srv.besides.Load(); r != nil {
		_ = r.Settle() // an error has been reported already, and ends the node
	}
}

// synced handles the end of a sync. The first loop calls it.
func (srv *Server) synced() {
	srv.replica.Notice()
	srv.batcher.Synced()
	if runtime.GOMAXPROCS(0) == 1 {
		runtime.Gosched() // lets the next sync begin now, and not only when this loop has nothing more to do
	}
	for i, l := range srv.loops {
		switch {
		case i == 0:
			l.release()
		case l.withholds.Swap(false):
			l.post(l.release)
		}
	}
}

// withhold marks the replies of s as waiting for the log's sync, and reports whether they have to wait. release sends them.
func (l *loop) withhold(s *session) bool {
	sync, under := l.srv.replica.Unsettled()
	if !under || l.settled(sync) {
		return false
	}
	l.held = append(l.held, withheld{s, sync, s.left + int64(len(s.out)), l.srv.mono()})
	return true
}

// giveUpWithheld closes the clients whose replies have waited for the disk longer than write-timeout. Their commands were applied, but nobody knows
// whether the effects will survive a crash of this node. A lost connection tells a client just that. Housekeeping calls giveUpWithheld now and then.
func (srv *Server) giveUpWithheld() {
	before := srv.mono() - int64(writeTimeout(srv.conf.View()))
	for _, l := range srv.loops {
		l.post(func() { l.giveUpWithheld(before) })
	}
}

func (l *loop) giveUpWithheld(before int64) {
	if len(l.held) == 0 || l.held[0].at > before {
		return
	}
	l.srv.log.Warn("clients are closed, as the disk has not taken the Raft log for longer than write-timeout")
	for i := range l.held {
		if h := &l.held[i]; h.at <= before {
			h.s.close()
		}
	}
}

// settled reports whether a sync has ended. It asks the system at most once for each flush, and returns false after that. If it misses the end of the
// sync, release is soon called anyway.
func (l *loop) settled(sync uint64) bool {
	if l.asked {
		return false
	}
	l.asked = true
	return l.srv.replica.Settled(sync)
}

// awaitSync ensures that release is called if replies are withheld. The first loop is signalled at the end of every sync. The other loops set
// withholds to be called then. If the sync has ended before they set it, awaitSync posts release itself.
func (l *loop) awaitSync() {
	if len(l.held) == 0 || l.index == 0 && !l.secure {
		return
	}
	l.withholds.Store(true)
	if _, under := l.srv.replica.Unsettled(); !under {
		l.post(l.release)
	}
}

// release sends the withheld replies whose sync has ended. The others wait for a later sync.
func (l *loop) release() {
	l.enter()
	n := 0
	for ; n < len(l.held) && l.srv.replica.Settled(l.held[n].sync); n++ {
		h := &l.held[n]
		h.s.leave(h.end)
		h.s = nil
	}
	l.held = slices.Delete(l.held, 0, n)
	l.awaitSync()
	l.leave()
}

// leave writes the replies up to the position end. If no replies remain, it goes on as flush does.
func (s *session) leave(end int64) {
	n := int(end - s.left)
	if s.closed || n <= 0 {
		return
	}
	if n >= len(s.out) {
		s.write()
		return
	}
	s.send(s.out[:n])
	s.out = s.out[:copy(s.out, s.out[n:])]
}
