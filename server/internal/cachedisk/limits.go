package cachedisk

import (
	"time"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/server/internal/diskspace"
)

// LogEntryOverheadBytes covers the headers and the padding of a record with one entry.
const LogEntryOverheadBytes = 176

const (
	logFileBytesMin = 32 << 20 // two segments of the log

	// The margin takes the writes that arrive while space is being freed, which lasts longer in a
	// large cache.
	marginBytesMin = 128 << 20
	marginBytesMax = 1 << 30
	marginDivisor  = 4

	lastResortBytes = 64 << 20 // above free-space-reserve
)

// PauseMove spreads the move of a segment full of popular pages, which all members do at once.
func PauseMove() { time.Sleep(3 * time.Millisecond) }

// logFileBytesMax returns how much of the log a cache may keep for its values. availableBytes is
// the free disk space together with what it could give up now.
//
// A value that is not used again leaves a full cache and its history after about 1.25 times
// maxmemory was written. The files take at most half of the spare disk space, and leave enough of
// it for a copy of the data: a snapshot or an RDB file. They never count toward a quota.
func logFileBytesMax(view *conf.View, availableBytes int64) int64 {
	limits := commit.LimitsOf(view)
	spare := max(0, availableBytes-diskspace.LowFactor*view.Bytes("free-space-reserve"))
	allowed := min(spare/2, spare-limits.DataBytesMax)
	if limits.ExceedsMemory() || view.Bytes("quota-bytes") > 0 || allowed < logFileBytesMin {
		return 0
	}
	return min(max(limits.DataBytesMax/2*3, logFileBytesMin), allowed)
}

// marginBytes returns how much space a cache tries to keep free in addition to free-space-reserve.
func marginBytes(view *conf.View) int64 {
	return min(marginBytesMin+commit.LimitsOf(view).DataBytesMax/marginDivisor, marginBytesMax)
}

// historyMarginBytes returns the space for the writes that arrive while history is compacted. It is
// borrowed from the reserve, as far as there is one.
func historyMarginBytes(view *conf.View) int64 {
	return max(repeatBytesMin, min(marginBytes(view), view.Bytes("free-space-reserve"))/2)
}
