package commit

import (
	"strconv"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// How much garbage a batch frees.
const (
	compactPerChange     = 2    // versions that freeGarbage frees for each change: more than a change can supersede
	compactChangesMin    = 256  // changes that accumulate before freeGarbage frees versions: more cost less per row, but delay reads
	compactPerRequestMax = 8192 // changes for which one request of freeGarbage frees versions
)

// Changed counts applied changes, from the writes of any node. Only the apply goroutine calls it.
func (w *Writer) Changed(n int) { w.changesApplied += int64(n) }

// Changes returns the sum of all calls of Changed up to the last call of Applied.
func (w *Writer) Changes() int64 { return w.changesPublished.Load() }

// CompactStep returns the request that frees up to max versions below the compacted revision.
func CompactStep(max int) [][]byte {
	return [][]byte{[]byte(command.CompactStep), strconv.AppendInt(nil, int64(max), 10)}
}

// CountGarbage returns how many versions below the compacted revision are not freed yet. It records
// the number for freeGarbage.
func (w *Writer) CountGarbage() (garbage int) {
	if w.machine.RLock() {
		garbage = w.machine.Space().Store.Garbage()
	}
	w.machine.RUnlock()
	w.garbageVersions.Store(int64(garbage))
	return garbage
}

// freeGarbage adds requests to a batch of writes that free the versions which earlier changes
// superseded. So compaction keeps up with any rate of writes, and needs no entries of its own under
// load.
func (w *Writer) freeGarbage(batch *Batch) {
	now := w.changesPublished.Load()
	changed := now - w.changesCounted.Swap(now)
	pace := w.garbageBudget(changed)
	if w.garbageVersions.Load() == 0 {
		w.changesSinceGC.Store(0)
		return
	}
	owed := w.changesSinceGC.Add(changed)
	if owed < compactChangesMin {
		return
	}
	owed = min(owed, max(compactChangesMin, pace))
	w.changesSinceGC.Add(-owed)
	if w.Evicts() { // later writes need not pay for one large deletion, since eviction frees what is in the way
		w.changesSinceGC.Store(0)
	}
	for ; owed > 0; owed -= compactPerRequestMax { // several requests, since readers get the store's lock between them
		batch.EncodedRequests = sm.AppendCommand(batch.EncodedRequests, 0,
			CompactStep(compactPerChange*int(min(owed, compactPerRequestMax))))
		batch.RequestCount++
		batch.LocalState.Ops = append(batch.LocalState.Ops, sm.LocalOp{Kind: sm.OpRequest, Proto: resp.RESP2})
	}
}

// garbageBudget returns for how many changes a batch may free garbage, given the number of changes
// since the last batch. The result approaches that number gradually. If it rose at once, the writes
// after a COPY of a million elements would wait as long as the COPY took. If it did not rise at
// all, garbage would pile up during a pipeline of such COPYs.
func (w *Writer) garbageBudget(changed int64) int64 {
	pace := w.garbageRate.Load()
	if changed > pace {
		pace = min(changed, 2*pace+compactPerRequestMax)
	} else {
		pace -= (pace - changed) / 4
	}
	w.garbageRate.Store(pace)
	return pace
}
