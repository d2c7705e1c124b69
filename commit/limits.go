package commit

import (
	"cmp"
	"math"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/mvcc"
)

// indexPercentMax is how much of maxmemory the data that cannot be offloaded may take under
// max-data-size. The rest is for the engine's caches and for values that are in use.
const indexPercentMax = 75

const (
	windowShare      = 64        // the divisor of a limit that gives occupancy.window
	inFlightBytesMin = 256 << 10 // writes that a full cache of any size may have in flight, so that a pipeline shares its syncs

	// By default, the history of a cache takes at most 1/historyDiskShare of its size on disk, or
	// historyDiskBytesMin if that is more.
	historyDiskShare    = 4
	historyDiskBytesMin = 16 << 20
)

// DataLimits are the limits that maxmemory and max-data-size set. Both are 0 if neither is set.
type DataLimits struct {
	DataBytesMax     int64 // of the data, including cold values: max-data-size, or else maxmemory
	ResidentBytesMax int64 // of the resident data: maxmemory, but at most DataBytesMax
}

// LimitsOf returns the limits of a configuration.
func LimitsOf(view *conf.View) DataLimits {
	memory, size := view.Bytes("maxmemory"), view.Bytes("max-data-size")
	size = cmp.Or(size, memory)
	return DataLimits{DataBytesMax: size, ResidentBytesMax: min(cmp.Or(memory, size), size)}
}

// ExceedsMemory reports whether the data may be larger than memory.
func (l DataLimits) ExceedsMemory() bool { return l.DataBytesMax > l.ResidentBytesMax }

// keyBytesMax returns the size of the largest key that fits next to the retained history.
func (l DataLimits) keyBytesMax() int64 { return l.DataBytesMax - l.ResidentBytesMax/historyShare }

// occupancy compares the applied data with one of its limits.
type occupancy struct {
	usedBytes, limitBytes int64
	indexOnly             bool // both count only what cannot be offloaded
}

// occupancy returns the limit to which the data is closest. That is DataBytesMax, unless the part
// of the data that cannot be offloaded fills the memory first.
func (l DataLimits) occupancy(m mvcc.DataMemory) occupancy {
	data := occupancy{l.countedBytes(m), l.DataBytesMax, false}
	index := occupancy{m.IndexBytes(), max(1, l.ResidentBytesMax/100*indexPercentMax), true}
	if l.ExceedsMemory() && ratio(index.usedBytes, index.limitBytes) > ratio(data.usedBytes, data.limitBytes) {
		return index
	}
	return data
}

// excess is negative if there is free space.
func (o occupancy) excess() int64 { return o.usedBytes - o.limitBytes }

// window returns how many bytes a member may evict without knowing that they are needed.
func (o occupancy) window() int64 { return o.limitBytes / windowShare }

// inFlightMax returns the size of a member's writes in flight above which further ones wait.
func (o occupancy) inFlightMax() int64 {
	return max(-o.excess(), 0) + max(o.window(), inFlightBytesMin)
}

// bytesToEvict returns how many bytes of evictions a member should have in flight, given the size
// of its writes in flight. The result is negative if there is free space.
func (o occupancy) bytesToEvict(inFlight int64, isLeader bool) int64 {
	excess := o.excess()
	if !isLeader {
		excess = min(excess, max(o.window(), inFlight))
	}
	return excess + min(inFlight, o.window())
}

// countedBytes returns how many bytes of the data count toward the limit: all except the history
// that compactHistory will free.
func (l DataLimits) countedBytes(m mvcc.DataMemory) int64 {
	return m.Size() - m.HistoryBytes + min(m.HistoryBytes, l.ResidentBytesMax/retainedHistoryShare)
}

// excessWithHistory returns by how many bytes the data and all of its history exceed a limit. It is
// negative if there is free space.
func (l DataLimits) excessWithHistory(m mvcc.DataMemory) int64 {
	return max(m.Size()-l.DataBytesMax, m.UsedBytes-l.ResidentBytesMax)
}

// historyDiskBytesMax returns how much history a cache retains on disk for readers that have not
// pinned it. It sets no limit if the operator has chosen one.
func (l DataLimits) historyDiskBytesMax(view *conf.View) int64 {
	if !view.IsDefault("history-max-bytes") {
		return math.MaxInt64
	}
	return max(l.DataBytesMax/historyDiskShare, historyDiskBytesMin)
}

// HistoryDiskBytesMax is DataLimits.historyDiskBytesMax for the limits of a configuration.
func HistoryDiskBytesMax(view *conf.View) int64 { return LimitsOf(view).historyDiskBytesMax(view) }
