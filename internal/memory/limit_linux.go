package memory

import (
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// OfMachine returns how many bytes of memory the machine has, or 0 if the kernel does not say.
func OfMachine() int64 {
	var sys unix.Sysinfo_t
	if unix.Sysinfo(&sys) != nil {
		return 0
	}
	return int64(sys.Totalram) * int64(sys.Unit)
}

// ofContainer returns how many bytes of memory the container or the service may use, or 0 if there
// is no limit or it cannot be read.
func ofContainer() int64 { return ofCgroups(os.DirFS("/")) }

// ofCgroups returns the lowest limit of this process' control group and of the groups above it. A
// service has its limit in a group such as system.slice/redoubt.service, while a container sees its
// own group as the topmost. system is the root of the file system.
func ofCgroups(system fs.FS) (lowest int64) {
	climb := func(root, group, file string) {
		for group = path.Clean("/" + group); ; group = path.Dir(group) {
			b, _ := fs.ReadFile(system, path.Join(root, group, file))
			limit, _ := strconv.ParseInt(strings.TrimSpace(string(b)), 10, 64) // no file and "max" give 0
			if limit > 0 && (lowest == 0 || limit < lowest) {
				lowest = limit
			}
			if group == "/" {
				return
			}
		}
	}
	groups := map[string]string{} // by controller; version 2 of control groups names none
	text, _ := fs.ReadFile(system, "proc/self/cgroup")
	for line := range strings.Lines(string(text)) {
		if parts := strings.SplitN(strings.TrimSpace(line), ":", 3); len(parts) == 3 {
			for controller := range strings.SplitSeq(parts[1], ",") {
				groups[controller] = parts[2]
			}
		}
	}
	climb("sys/fs/cgroup", groups[""], "memory.max")
	climb("sys/fs/cgroup/memory", groups["memory"], "memory.limit_in_bytes")
	return lowest
}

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
