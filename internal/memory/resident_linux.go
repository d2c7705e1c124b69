package memory

import (
	"os"
	"strconv"
	"strings"
	"sync"
)

// openStatm keeps the file open, since opening it takes longer than most of INFO.
var openStatm = sync.OnceValues(func() (*os.File, error) { return os.Open("/proc/self/statm") })

// Resident returns how many bytes of this process are resident in memory, and how many of these
// belong to mapped files, mostly to the program itself. Both are 0 if the kernel does not say.
func Resident() (all, file int64) {
	statm, err := openStatm()
	if err != nil {
		return 0, 0
	}
	var b [256]byte
	n, _ := statm.ReadAt(b[:], 0) // the error is io.EOF, or there are no words
	words := strings.Fields(string(b[:n]))
	if len(words) < 3 {
		return 0, 0
	}
	pages, _ := strconv.ParseInt(words[1], 10, 64)
	shared, _ := strconv.ParseInt(words[2], 10, 64)
	return pages * int64(os.Getpagesize()), shared * int64(os.Getpagesize())
}
