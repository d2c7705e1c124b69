package memory

import (
	"os"
	"strconv"
	"strings"
)

// Resident returns how many bytes of this process are resident in memory, and how many of these
// belong to mapped files, mostly to the program itself. Both are 0 if the kernel does not say.
func Resident() (all, file int64) {
	b, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return 0, 0
	}
	words := strings.Fields(string(b))
	if len(words) < 3 {
		return 0, 0
	}
	pages, _ := strconv.ParseInt(words[1], 10, 64)
	shared, _ := strconv.ParseInt(words[2], 10, 64)
	return pages * int64(os.Getpagesize()), shared * int64(os.Getpagesize())
}
