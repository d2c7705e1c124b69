package load

import (
	"fmt"
	"os"
	"strconv"
	"strings"
)

const ticksPerSecond = 100 // of /proc/PID/stat, on every Linux

// CPUSeconds returns the user and system CPU time of the processes, or 0 if the system does not
// report it. The resolution is 10 ms. Child processes, such as those in which Redis rewrites its
// AOF, are not included.
func CPUSeconds(pids ...int) (seconds float64) {
	for _, pid := range pids {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil {
			continue
		}
		seconds += float64(ticks(string(text))) / ticksPerSecond
	}
	return seconds
}

// ticks adds up utime and stime.
func ticks(stat string) (sum int64) {
	after := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:]) // the process name before it may contain any character
	if len(after) < 13 {
		return 0
	}
	for _, field := range after[11:13] {
		n, _ := strconv.ParseInt(field, 10, 64)
		sum += n
	}
	return sum
}
