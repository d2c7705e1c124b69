package procs

import (
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// allowedProcessors returns how many processors this process may use now. Both the set of
// processors and the quota can change while it runs.
func allowedProcessors() int {
	n := runtime.NumCPU()
	var set unix.CPUSet
	if unix.SchedGetaffinity(os.Getpid(), &set) == nil {
		n = set.Count()
	}
	return capToQuota(n, cpuQuota(os.DirFS("/")))
}
