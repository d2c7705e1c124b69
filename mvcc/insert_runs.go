package mvcc

// A command that adds many elements supersedes nothing. An old version for each would take more
// memory than the elements, so consecutive inserts into one collection share one:
//
//	SADD s a b c   at 7   is the old version {to 7-3, earlierInserts 2}, for 7-1, 7-2 and 7-3

const oldInsertFlags = oldIsElement | oldAbsent

// insertRuns counts the changes that have no old version of their own, since history is limited
// by its number of changes.
type insertRuns struct {
	runs         queue[insertRun] // one for each old version with earlierInserts, in the same order
	total, freed int              // sums of earlierInserts: of all runs ever, and of those that were freed
}

type insertRun struct {
	revMain    uint64
	totalAfter int // insertRuns.total at the end of this run
}

// after returns the sum for the runs after a main revision.
func (r *insertRuns) after(main uint64) int {
	if n := r.runs.before(func(run insertRun) bool { return run.revMain > main }); n > 0 {
		return r.total - r.runs.at(n-1).totalAfter
	}
	return r.total - r.freed
}

// first returns the revision of the first change that an old version stands for.
func (p *oldElementVersion) first() Revision {
	return Revision{p.toRevMain, p.toRevSub - p.earlierInserts}
}

// extendRun adds an insert to the collection's newest old version, if that is of the insert
// directly before it. It reports whether it did.
func (ki *keyIndex) extendRun(k *collectionHeader, change *collectionChange) bool {
	newest := ki.newestOldElement(k)
	if newest == 0 {
		return false
	}
	p, r := ki.oldElement(newest), &ki.insertRuns
	if p.flags != oldInsertFlags || change.rev != (Revision{p.toRevMain, p.toRevSub + 1}) || change.number != p.changeNumber+1 {
		return false
	}
	if p.earlierInserts == 0 {
		r.runs.push(insertRun{revMain: p.toRevMain})
	}
	p.earlierInserts++
	p.toRevSub++
	p.changeNumber++
	r.total++
	r.runs.ref(r.runs.len - 1).totalAfter = r.total
	ki.historyDiskBytes += recordOverhead
	ki.setNewestChange(k, change)
	return true
}

// shortenRun undoes extendRun for the newest old version.
func (ki *keyIndex) shortenRun(p *oldElementVersion) {
	r := &ki.insertRuns
	p.earlierInserts--
	p.toRevSub--
	p.changeNumber--
	r.total--
	r.runs.ref(r.runs.len - 1).totalAfter = r.total
	ki.historyDiskBytes -= recordOverhead
	if p.earlierInserts == 0 {
		r.runs.popBack()
	}
}

// forgetRun is called before the oldest old version is freed.
func (ki *keyIndex) forgetRun(p *oldElementVersion) {
	if p.earlierInserts > 0 {
		ki.insertRuns.freed = ki.insertRuns.runs.pop().totalAfter
		ki.historyDiskBytes -= int64(p.earlierInserts) * recordOverhead
	}
}
