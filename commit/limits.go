package commit

import (
	"cmp"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/mvcc"
)

// indexPercentMax is how much of maxmemory the data that cannot be offloaded may take under
// max-data-size. The rest is for the engine's caches and for values that are in use.
const indexPercentMax = 75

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

// evictAt returns the size of the data above which keys are evicted. That is DataBytesMax, unless
// the parts of the data that cannot be offloaded, such as key names and members of sets, would fill
// the memory first. A search index is such a part only when it is complete, since it may turn out
// to be too large.
func (l DataLimits) evictAt(m mvcc.DataMemory) int64 {
	index := m.UsedBytes - m.OffloadableBytes - m.HistoryBytes - m.BuildingSearchBytes
	if !l.ExceedsMemory() || index <= 0 {
		return l.DataBytesMax
	}
	if fits := float64(l.countedBytes(m)) * ratio(l.ResidentBytesMax, index) * indexPercentMax / 100; fits < float64(l.DataBytesMax) {
		return int64(fits)
	}
	return l.DataBytesMax
}

// countedBytes returns how many bytes of the data count toward the limit: all except the history
// that compactHistory will free.
func (l DataLimits) countedBytes(m mvcc.DataMemory) int64 {
	return m.Size() - m.HistoryBytes + min(m.HistoryBytes, l.ResidentBytesMax/historyShare)
}
