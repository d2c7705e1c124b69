package diskspace

import (
	"strconv"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/replica/disk"
)

// smallDiskBytes is the size from which the usual defaults leave most of a disk to the data.
const smallDiskBytes = 4 << 30

// shortLogDiskBytes is the size up to which a disk does not keep the usual log for lagging members.
const shortLogDiskBytes = 512 << 20

// usualReserveBytes is the default of free-space-reserve. Where that would refuse writes, a small
// disk gives up history instead.
const usualReserveBytes = 256 << 20

// SmallDisk has the sizes for fit-small-disk. They are all 0 if the usual ones apply.
type SmallDisk struct {
	LogBytes           uint64 // between two compactions of the Raft log
	GarbageMarginBytes int64  // a store reclaims garbage when less than this is free above the reserve

	historyBytes, reserveBytes, ballastBytes int64
}

// FitSmallDisk lowers the defaults of free-space-reserve and ballast-size if fit-small-disk
// applies. The data directory must exist.
func FitSmallDisk(set *conf.Set) SmallDisk {
	space, err := disk.SpaceOf(set.String("dir"))
	if err != nil || !set.Bool("fit-small-disk") || set.View().IsInMemory() {
		return SmallDisk{}
	}
	small := smallDiskOf(space.TotalBytes)
	if small != (SmallDisk{}) && !set.Given("free-space-reserve") { // or the operator has planned for the ballast
		set.SetDefault("free-space-reserve", strconv.FormatInt(small.reserveBytes, 10))
		set.SetDefault("ballast-size", strconv.FormatInt(small.ballastBytes, 10))
	}
	return small
}

// HistoryBytesMax limits the history that no reader needs, unless it is 0. It does not become the
// default of history-max-bytes, on which all members must agree.
func (s SmallDisk) HistoryBytesMax(set *conf.Set, freeBytes int64) int64 {
	lowBytes := int64(usualReserveBytes)
	if set.Given("free-space-reserve") {
		lowBytes = set.Bytes("free-space-reserve") + StartupBytes
	}
	if freeBytes > lowBytes || set.Given("history-max-bytes") || !set.View().IsDefault("history-max-bytes") {
		return 0
	}
	return s.historyBytes
}

// smallDiskOf takes 0 for a file system without a limit.
func smallDiskOf(total int64) SmallDisk {
	if total <= 0 || total >= smallDiskBytes {
		return SmallDisk{}
	}
	small := SmallDisk{historyBytes: max(total/16, (total-1<<30)/3),
		GarbageMarginBytes: min(total/2, 128<<20),
		reserveBytes:       min(max(total/8, StartupBytes), usualReserveBytes/2)}
	if total <= shortLogDiskBytes {
		small.LogBytes = uint64(total / 32)
	}
	if total >= 10*StartupBytes { // a smaller ballast would not be enough for a startup
		small.ballastBytes = min(max(total/16, StartupBytes), 64<<20)
	}
	return small
}
