package commit

import (
	"strconv"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// How much garbage a batch frees.
const (
	compactPerChange = 2    // versions that freeGarbage frees for each change: more than a change can supersede
	compactAfter     = 1024 // changes that gather before freeGarbage frees versions: deleting many rows at a time costs less per row
	compactAtOnceMax = 8192 // changes for which one request of freeGarbage frees versions
)

// Changed counts changes that are applied, from the writes of any node. Only the goroutine that applies calls it.
func (w *Writer) Changed(n int) { w.changing += int64(n) }

// Changes returns the sum of all calls of Changed up to the last call of Applied.
func (w *Writer) Changes() int64 { return w.changed.Load() }

// CompactStep returns the request that frees up to max versions which compaction has passed.
func CompactStep(max int) [][]byte {
	return [][]byte{[]byte(command.CompactStep), strconv.AppendInt(nil, int64(max), 10)}
}

// LookForGarbage returns how many versions compaction has passed that are not freed yet. It notes the number for freeGarbage.
func (w *Writer) LookForGarbage() (garbage int) {
	if w.machine.RLock() {
		garbage = w.machine.Space().Store.Garbage()
	}
	w.machine.RUnlock()
	w.garbage.Store(int64(garbage))
	return garbage
}

// freeGarbage adds requests to a batch of writes that free the versions which earlier changes superseded. So compaction keeps up with any rate of
// writes, and needs no entries of its own under load.
func (w *Writer) freeGarbage(batch *Batch) {
	now := w.changed.Load()
	changed := now - w.counted.Swap(now)
	pace := w.freeAtOnce(changed)
	if w.garbage.Load() == 0 {
		w.owed.Store(0)
		return
	}
	owed := w.owed.Add(changed)
	if owed < compactAfter {
		return
	}
	owed = min(owed, max(compactAfter, pace))
	w.owed.Add(-owed)
	for ; owed > 0; owed -= compactAtOnceMax { // several requests, since readers get the store's lock between them
		batch.Body = sm.AppendCommand(batch.Body, 0, CompactStep(compactPerChange*int(min(owed, compactAtOnceMax))))
		batch.Requests++
		batch.Local.Ops = append(batch.Local.Ops, sm.LocalOp{Kind: sm.OpRequest, Proto: resp.RESP2})
	}
}

// freeAtOnce returns for how many changes a batch may free garbage, given the number of changes since the last batch. The result follows that number
// step by step. If it rose at once, the writes behind a COPY of a million elements would wait for as long as the COPY took. If it did not
// rise at all, garbage would pile up during a pipeline of such COPYs.
func (w *Writer) freeAtOnce(changed int64) int64 {
	pace := w.pace.Load()
	if changed > pace {
		pace = min(changed, 2*pace+compactAtOnceMax)
	} else {
		pace -= (pace - changed) / 4
	}
	w.pace.Store(pace)
	return pace
}
