package backup

import (
	"fmt"
	"math"
	"os"
	"strings"

	"github.com/redoubt-db/redoubt/internal/memory"
)

const (
	valuesMemoryDivisor = 2         // values may take the free memory divided by this
	valuesMemoryDefault = 256 << 20 // used if the system does not report the free memory
	cacheBytesMin       = 16 << 20  // minimum size of the store's block cache; it gets half of the memory for values if that is more
)

// valuesMemory returns how many bytes of values a tool may hold in memory. A tool reads each value
// once, in the order of the key hashes. On disk the values are stored in the order in which they
// were written, in rows of 64, and a row is read as a whole. Loading the values first ensures that
// each row is read only once. Long values stay on disk, and the store's cache holds their blocks.
func (t Tool) valuesMemory() int64 {
	if t.ValuesMemory > 0 {
		return 1
	}
	meminfo, _ := os.ReadFile("/proc/meminfo") // only Linux has it
	return valuesMemoryOf(string(meminfo), memory.SoftLimit())
}

func valuesMemoryOf(meminfo string, limit int64) int64 {
	free := int64(math.MaxInt64)
	for line := range strings.Lines(meminfo) {
		var kib int64
		if n, _ := fmt.Sscanf(line, "MemAvailable: %d kB", &kib); n == 1 {
			free = kib << 10
		}
	}
	if limit > 0 && free != math.MaxInt64 {
		free = min(free, limit)
	}
	if free == math.MaxInt64 {
		return valuesMemoryDefault
	}
	return max(1, free/valuesMemoryDivisor)
}
