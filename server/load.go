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
		Answered: srv.stats.TotalCommands.Load(), Reads: srv.stats.SocketReads.Load(),
		Messages: srv.replica.Messages(), Applied: int64(srv.machine.Stats().ExecutedRequests),
	}
}

// sampleLoad samples the counters from which INFO computes rates and the web console draws charts.
// It is called once a second.
func (srv *Server) sampleLoad() {
	st := &srv.stats
	from, to := srv.replica.Bytes()
	srv.trafficRates.Record(diagnostics.Traffic{
		AtNanos: srv.mono(), Commands: st.TotalCommands.Load(), InputBytes: st.InputBytes.Load(), OutputBytes: st.OutputBytes.Load(),
		BytesFromMembers: from,
		BytesToMembers:   to, LoopCycles: st.LoopCycles.Load(), LoopNanos: st.LoopNanos.Load(),
	})
	if srv.loadHistory.Due() {
		counts := srv.writer.Batcher.Counts()
		memory := srv.memoryReport()
		hits, misses := srv.machine.Lookups.Load()
		srv.loadHistory.Record(diagnostics.LoadReading{
			CommandCount: st.TotalCommands.Load(), BatchCount: counts.AppliedBatches, CommitLatency: counts.CommitLatency,
			MemoryBytes: memory.usedBytes, CountedBytes: memory.countedBytes, DataBytes: memory.dataSize(),
			Hits: int64(hits), Misses: int64(misses), Evictions: int64(srv.evictedKeys()),
			DiskBytes: int64(srv.diskUsed()),
		}, srv.clock.WallClock())
	}
}

// resetStats implements CONFIG RESETSTAT.
func (srv *Server) resetStats() {
	srv.stats.Reset()
	srv.stats.StageLatencies.Reset(srv.clock.Up())
	srv.stats.ExpiredKeysAtReset.Store(srv.expiredKeys())
	srv.stats.EvictedKeysAtReset.Store(srv.evictedKeys())
	srv.stats.DeletedCollsAtReset.Store(srv.droppedCollections())
	fields, scripts := srv.removedFieldsAndScripts()
	srv.stats.ExpiredFieldsAtReset.Store(fields)
	srv.stats.EvictedScriptsAtReset.Store(scripts)
	from, to := srv.replica.Bytes()
	srv.stats.BytesFromMembersAtReset.Store(from)
	srv.stats.BytesToMembersAtReset.Store(to)
	srv.machine.Lookups.Reset()
}

// removedFieldsAndScripts returns how many hash fields have expired, and how many scripts were
// evicted, since the process started.
func (srv *Server) removedFieldsAndScripts() (fields, scripts uint64) {
	defer srv.machine.RUnlock()
	if !srv.machine.RLock() {
		return 0, 0
	}
	return srv.machine.Space().ExpiredFieldCount, srv.machine.Space().EvictedScriptCount
}

// expiredKeys returns how many keys have expired since the process started.
func (srv *Server) expiredKeys() uint64 {
	defer srv.machine.RUnlock()
	if !srv.machine.RLock() {
		return 0
	}
	return srv.machine.Space().ExpiredKeyCount
}

// evictedKeys returns how many keys were evicted since the process started.
func (srv *Server) evictedKeys() uint64 {
	defer srv.machine.RUnlock()
	if !srv.machine.RLock() {
		return 0
	}
	return srv.machine.Space().EvictedKeyCount
}

// droppedCollections returns how many collections were deleted since the process started.
func (srv *Server) droppedCollections() uint64 {
	defer srv.machine.RUnlock()
	if !srv.machine.RLock() {
		return 0
	}
	return srv.machine.Space().DeletedCollections
}

// sinceReset returns how much a counter of the state has grown since CONFIG RESETSTAT. Loading a
// snapshot resets such a counter.
func sinceReset(now uint64, before *atomic.Uint64) uint64 { return now - min(now, before.Load()) }
