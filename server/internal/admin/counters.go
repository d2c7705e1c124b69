package admin

import (
	"cmp"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/keyspace"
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
			Hits: int64(hits), Misses: int64(misses), Evictions: int64(nd.Removals().EvictedKeyCount),
			DiskBytes: int64(nd.DiskUsed()),
		}, nd.Clock.WallClock())
	}
}

// resetStats implements CONFIG RESETSTAT.
func (nd *Node) resetStats() {
	nd.Stats.Reset()
	nd.Stats.StageLatencies.Reset(nd.Clock.Up())
	removed := nd.Removals()
	nd.Stats.ExpiredKeysAtReset.Store(removed.ExpiredKeyCount)
	nd.Stats.EvictedKeysAtReset.Store(removed.EvictedKeyCount)
	nd.Stats.DeletedCollsAtReset.Store(removed.DeletedCollections)
	nd.Stats.ExpiredFieldsAtReset.Store(removed.ExpiredFieldCount)
	nd.Stats.EvictedScriptsAtReset.Store(removed.EvictedScriptCount)
	from, to := nd.Replica.Bytes()
	nd.Stats.BytesFromMembersAtReset.Store(from)
	nd.Stats.BytesToMembersAtReset.Store(to)
	nd.Machine.Lookups.Reset()
	nd.resetDatabaseActivity()
}

// Removals returns the counters of the state. While a snapshot loads it repeats its last result, or
// a monitor would see a reset, and then count everything again.
func (nd *Node) Removals() keyspace.Counters {
	defer nd.Machine.RUnlock()
	if nd.Machine.RLock() {
		nd.lastRemovals.Store(new(nd.Machine.Space().Counters))
	}
	return *cmp.Or(nd.lastRemovals.Load(), &keyspace.Counters{})
}

// sinceReset returns how much a counter of the state has grown since CONFIG RESETSTAT.
func sinceReset(now uint64, before *atomic.Uint64) uint64 { return now - min(now, before.Load()) }

// DiskUsed returns the size of the store's files.
func (nd *Node) DiskUsed() uint64 {
	defer nd.Machine.RUnlock()
	if !nd.Machine.RLock() {
		return 0
	}
	return uint64(nd.Machine.Space().Store.DiskUsed())
}
