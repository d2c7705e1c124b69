package admin

import (
	"sync/atomic"

	"github.com/redoubt-db/redoubt/internal/diagnostics"
)

// SampleLoad samples the counters from which INFO computes rates and the web console draws charts.
// It is called once a second.
func (nd *Node) SampleLoad() {
	st := nd.Stats
	from, to := nd.Replica.Bytes()
	nd.trafficRates.Record(diagnostics.Traffic{
		AtNanos: nd.Clock.Mono(), Commands: st.TotalCommands.Load(), InputBytes: st.InputBytes.Load(), OutputBytes: st.OutputBytes.Load(),
		BytesFromMembers: from,
		BytesToMembers:   to, LoopCycles: st.LoopCycles.Load(), LoopNanos: st.LoopNanos.Load(),
	})
	if nd.loadHistory.Due() {
		counts := nd.Writer.Batcher.Counts()
		memory := nd.MemoryReport()
		hits, misses := nd.Machine.Lookups.Load()
		nd.loadHistory.Record(diagnostics.LoadReading{
			CommandCount: st.TotalCommands.Load(), BatchCount: counts.AppliedBatches, CommitLatency: counts.CommitLatency,
			MemoryBytes: memory.UsedBytes, CountedBytes: memory.CountedBytes, DataBytes: memory.DataSize(),
			Hits: int64(hits), Misses: int64(misses), Evictions: int64(nd.EvictedKeys()),
			DiskBytes: int64(nd.DiskUsed()),
		}, nd.Clock.WallClock())
	}
}

// resetStats implements CONFIG RESETSTAT.
func (nd *Node) resetStats() {
	nd.Stats.Reset()
	nd.Stats.StageLatencies.Reset(nd.Clock.Up())
	nd.Stats.ExpiredKeysAtReset.Store(nd.ExpiredKeys())
	nd.Stats.EvictedKeysAtReset.Store(nd.EvictedKeys())
	nd.Stats.DeletedCollsAtReset.Store(nd.droppedCollections())
	fields, scripts := nd.removedFieldsAndScripts()
	nd.Stats.ExpiredFieldsAtReset.Store(fields)
	nd.Stats.EvictedScriptsAtReset.Store(scripts)
	from, to := nd.Replica.Bytes()
	nd.Stats.BytesFromMembersAtReset.Store(from)
	nd.Stats.BytesToMembersAtReset.Store(to)
	nd.Machine.Lookups.Reset()
}

// removedFieldsAndScripts returns how many hash fields have expired, and how many scripts were
// evicted, since the process started.
func (nd *Node) removedFieldsAndScripts() (fields, scripts uint64) {
	defer nd.Machine.RUnlock()
	if !nd.Machine.RLock() {
		return 0, 0
	}
	return nd.Machine.Space().ExpiredFieldCount, nd.Machine.Space().EvictedScriptCount
}

// ExpiredKeys returns how many keys have expired since the process started.
func (nd *Node) ExpiredKeys() uint64 {
	defer nd.Machine.RUnlock()
	if !nd.Machine.RLock() {
		return 0
	}
	return nd.Machine.Space().ExpiredKeyCount
}

// EvictedKeys returns how many keys were evicted since the process started.
func (nd *Node) EvictedKeys() uint64 {
	defer nd.Machine.RUnlock()
	if !nd.Machine.RLock() {
		return 0
	}
	return nd.Machine.Space().EvictedKeyCount
}

// droppedCollections returns how many collections were deleted since the process started.
func (nd *Node) droppedCollections() uint64 {
	defer nd.Machine.RUnlock()
	if !nd.Machine.RLock() {
		return 0
	}
	return nd.Machine.Space().DeletedCollections
}

// sinceReset returns how much a counter of the state has grown since CONFIG RESETSTAT. Such a
// counter is 0 while a snapshot loads.
func sinceReset(now uint64, before *atomic.Uint64) uint64 { return now - min(now, before.Load()) }

// DiskUsed returns the size of the store's files.
func (nd *Node) DiskUsed() uint64 {
	defer nd.Machine.RUnlock()
	if !nd.Machine.RLock() {
		return 0
	}
	return uint64(nd.Machine.Space().Store.DiskUsed())
}
