package backup

import (
	"fmt"
	"math"
	"os"
	"strings"

	"github.com/redoubt-db/redoubt/internal/memory"
)

const (
	valuesShare = 2         // the part of the free memory that values may take
	valuesLeast = 256 << 20 // if the system does not say how much memory is free
	cacheLeast  = 32 << 20  // least size of the store's cache for blocks; it gets half of what values may take if that is more
)

// valuesMemory returns how many bytes of values a tool may hold in memory. A tool reads each value once, in the order of the hashes of the names. On disk
// the values lie in the order in which they were written, in rows of 64, and a row is read as a whole. If the values are loaded first, each row is read
// only once. Long values stay on disk, and the store's cache holds their blocks.
func valuesMemory() int64 {
	free := int64(math.MaxInt64)
	if text, err := os.ReadFile("/proc/meminfo"); err == nil {
		for line := range strings.Lines(string(text)) {
			var kib int64
			if n, _ := fmt.Sscanf(line, "MemAvailable: %d kB", &kib); n == 1 {
				free = kib << 10
			}
		}
	}
	if limit := memory.Limit(); limit > 0 && free != math.MaxInt64 {
		free = min(free, limit)
	}
	if free == math.MaxInt64 {
		return valuesLeast
	}
	return max(1, free/valuesShare)
}
