package server

import (
	"sync/atomic"

	"github.com/redoubt-db/redoubt/internal/diagnostics"
)

// Traffic counts the work of a node since its start.
type Traffic struct {
	Answered int64 // commands run since the start or the last CONFIG RESETSTAT
	Reads    int64 // socket reads that returned data
	Messages int64 // messages from other members
	Applied  int64 // requests applied from the log
}

// Traffic returns the counts. Any goroutine may call it.
func (srv *Server) Traffic() Traffic {
	return Traffic{
		Answered: srv.stats.Commands.Load(), Reads: srv.stats.Reads.Load(),
		Messages: srv.replica.Messages(), Applied: int64(srv.machine.Stats().Requests),
	}
}

// sampleLoad samples the counters from which INFO computes rates and the web console draws charts.
// It is called once a second.
func (srv *Server) sampleLoad() {
	st := &srv.stats
	from, to := srv.replica.Bytes()
	srv.rates.Record(diagnostics.Traffic{
		At: srv.mono(), Commands: st.Commands.Load(), Input: st.InputBytes.Load(), Output: st.OutputBytes.Load(), FromMembers: from,
		ToMembers: to,
	})
	if srv.loadHistory.Due() {
		counts := srv.writer.Batcher.Counts()
		srv.loadHistory.Record(diagnostics.Load{
			Commands: st.Commands.Load(), Batches: counts.Batches, Commit: counts.Commit, Memory: srv.memoryReport().used,
			Disk: int64(srv.diskUsed()),
		}, srv.clock.Wall())
	}
}

// resetStats implements CONFIG RESETSTAT.
func (srv *Server) resetStats() {
	srv.stats.Reset()
	srv.stats.Stages.Reset(srv.clock.Up())
	srv.stats.ExpiredBefore.Store(srv.expiredKeys())
	srv.stats.EvictedBefore.Store(srv.evictedKeys())
	srv.stats.DroppedBefore.Store(srv.droppedCollections())
	srv.machine.Lookups.Reset()
}

// expiredKeys returns how many keys have expired since the process started.
func (srv *Server) expiredKeys() uint64 {
	defer srv.machine.RUnlock()
	if !srv.machine.RLock() {
		return 0
	}
	return srv.machine.Space().Expired
}

// evictedKeys returns how many keys were evicted since the process started.
func (srv *Server) evictedKeys() uint64 {
	defer srv.machine.RUnlock()
	if !srv.machine.RLock() {
		return 0
	}
	return srv.machine.Space().Evicted
}

// droppedCollections returns how many collections were deleted since the process started.
func (srv *Server) droppedCollections() uint64 {
	defer srv.machine.RUnlock()
	if !srv.machine.RLock() {
		return 0
	}
	return srv.machine.Space().DroppedCollections
}

// sinceReset returns how much a counter of the state has grown since CONFIG RESETSTAT. Loading a
// snapshot resets such a counter.
func sinceReset(now uint64, before *atomic.Uint64) uint64 { return now - min(now, before.Load()) }
