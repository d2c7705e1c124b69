package cachedisk

import (
	"math"

	"github.com/redoubt-db/redoubt/server/internal/diskspace"
)

const (
	logFileBytesMin = 32 << 20 // two segments of the log

	// The margin for garbage takes the writes that arrive while space is being freed, which lasts
	// longer in a large cache.
	garbageMarginBytesMin = 128 << 20
	garbageMarginBytesMax = 1 << 30
	garbageMarginDivisor  = 4
	historyMarginBytesMin = 16 << 20
	lastResortBytes       = 64 << 20

	// repaidBytesPerCheck returns the borrowed reserve within about a minute. To the other steps
	// that looks like slow writes, for which they free space in time.
	repaidBytesPerCheck = 200 << 10
)

// facts are all that a decision depends on.
type facts struct {
	Node
	reserveBytes, dataBytesMax, historyBytesMax int64 // the last is for a cache without slow readers
	mayLeaveValuesInLog, mayCompact             bool

	freeBytes, borrowedBytes int64
	dataBytes, historyBytes  int64
	fileBytes, movableBytes  int64 // of the store; the second part is in segments of the log

	isMeasured, isFirstCheck bool
	isStuck                  bool  // no snapshot has fitted on this disk for shortageTimeMin
	receiverBytes            int64 // the space of a member that needs a snapshot; 0 if it is not known
}

// plan says what a node may do now.
type plan struct {
	borrowedBytes, spareBytes int64 // the second is the free space above the rest of the reserve
	logFileBytesMax           int64

	sweepsSegments, movesValues                    bool // these need space at first
	reclaimsGarbage, compactsHistory               bool
	compactsLog, deletesDamagedCopy, abortsBackups bool
	repairs                                        bool

	compactionHelps                          bool // it frees enough to keep this node writable
	snapshotFitsSender, snapshotFitsReceiver bool // with all history
}

// decide is a pure function.
func decide(f *facts) (p plan) {
	var surplusBytes int64 // the history that only slow readers keep
	if f.EvictsOnDisk && f.mayCompact {
		surplusBytes = f.historyBytes - f.historyBytesMax
	}
	hasSurplus, stateBytes := surplusBytes > lastResortBytes, f.dataBytes+f.historyBytes
	// A former cache still has values in its log, and frees their space in the same way.
	isManaged := f.isMeasured && (f.EvictsOnDisk || f.movableBytes > 0)
	// The last process may have used the reserve for history, which may be garbage by now.
	hasDebt := f.isFirstCheck && f.freeBytes-f.reserveBytes < lastResortBytes && f.fileBytes-stateBytes > lastResortBytes
	p.borrowedBytes = max(0, f.borrowedBytes-repaidBytesPerCheck)
	if hasSurplus || isManaged && hasDebt {
		p.borrowedBytes = f.historyMarginBytes()
	}
	p.spareBytes = math.MaxInt64
	if isManaged {
		p.spareBytes = f.freeBytes - f.reserveBytes + min(p.borrowedBytes, f.reserveBytes/2)
	}

	p.reclaimsGarbage = p.spareBytes < f.garbageMarginBytes()
	if isManaged && f.EvictsOnDisk && f.mayLeaveValuesInLog && !p.reclaimsGarbage {
		p.logFileBytesMax = f.logFileBytesMax()
	}
	p.sweepsSegments = p.spareBytes > 0 && (f.EvictsOnDisk || !f.IsStartingUp)
	p.movesValues = p.sweepsSegments && p.spareBytes >= lastResortBytes
	// A compaction affects the readers of all members, so the disk of a learner is no reason for
	// it. Nor is a snapshot that loads, since its space comes back by itself.
	p.compactionHelps = surplusBytes > lastResortBytes-min(0, p.spareBytes)
	p.compactsHistory = p.spareBytes < f.historyMarginBytes() && p.compactionHelps && f.IsVoter && !f.LoadsSnapshot
	isLastResort := p.spareBytes < lastResortBytes && !f.IsStartingUp
	p.compactsLog, p.deletesDamagedCopy = isLastResort, isLastResort
	p.abortsBackups = isLastResort && f.EvictsOnDisk
	// A repair frees all files, and then needs space for a snapshot without the history.
	p.repairs = f.isStuck && hasSurplus && f.freeBytes+f.fileBytes+f.LogBytes >= f.snapshotBytes(f.dataBytes)

	// The receiver may use its reserve only if the sender can keep the history for long.
	p.snapshotFitsSender = p.spareBytes >= stateBytes-f.movableBytes
	switch neededBytes := f.snapshotBytes(stateBytes); {
	case f.receiverBytes == 0: // its disk counts as one like the sender's
		p.snapshotFitsReceiver = p.snapshotFitsSender
	case p.snapshotFitsSender:
		p.snapshotFitsReceiver = neededBytes <= f.receiverBytes
	default:
		p.snapshotFitsReceiver = neededBytes+max(f.reserveBytes, lastResortBytes) <= f.receiverBytes
	}
	return p
}

// logFileBytesMax returns how much of the log a cache may keep for its values.
//
// A value that is not used again leaves a full cache and its history after about 1.25 times
// maxmemory was written. The files take at most half of the spare disk space, and leave enough of
// it for a copy of the data: a snapshot or an RDB file.
func (f *facts) logFileBytesMax() int64 {
	spare := max(0, f.freeBytes+f.movableBytes-diskspace.LowFactor*f.reserveBytes)
	allowed := min(spare/2, spare-f.dataBytesMax)
	if allowed < logFileBytesMin {
		return 0
	}
	return min(max(f.dataBytesMax/2*3, logFileBytesMin), allowed)
}

func (f *facts) garbageMarginBytes() int64 {
	return min(garbageMarginBytesMin+f.dataBytesMax/garbageMarginDivisor, garbageMarginBytesMax)
}

// historyMarginBytes returns the space for the writes that arrive while history is compacted.
func (f *facts) historyMarginBytes() int64 {
	return max(historyMarginBytesMin, min(f.garbageMarginBytes(), f.reserveBytes)/2)
}

// snapshotBytes estimates the space for a snapshot's file and the store that is loaded from it.
// Values in the log are not compressed yet. If they are the smaller part, they count like the rest.
func (f *facts) snapshotBytes(contentBytes int64) int64 {
	compressed, plain := f.fileBytes, f.dataBytes+f.historyBytes
	if 2*f.movableBytes < plain {
		compressed, plain = compressed-f.movableBytes, plain-f.movableBytes
	}
	return contentBytes + int64(float64(contentBytes)*min(1, float64(compressed)/float64(max(1, plain))))
}
