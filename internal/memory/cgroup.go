package memory

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// cgroupHigh returns the lowest memory.high of this process's cgroup and its visible ancestors, or
// 0 if none is set. Only version 2 of cgroups has that file.
func cgroupHigh() (lowest int64) {
	mountPoint, group, ok := findCgroup()
	for ; ok; group, ok = filepath.Dir(group), group != "." {
		text, _ := os.ReadFile(filepath.Join(mountPoint, group, "memory.high")) // it may be missing, or say "max"
		if high, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil && (lowest == 0 || high < lowest) {
			lowest = high
		}
	}
	return lowest
}

// findCgroup returns where cgroups of version 2 are mounted, and this process's path below that.
func findCgroup() (mountPoint, group string, ok bool) {
	groups, _ := os.ReadFile("/proc/self/cgroup") // other systems have neither file
	mounts, _ := os.ReadFile("/proc/self/mountinfo")
	_, own, _ := strings.Cut("\n"+string(groups), "\n0::")
	own, _, _ = strings.Cut(own, "\n")
	for line := range strings.Lines(string(mounts)) {
		// ID, parent, device, the mounted subtree, the mount point, options, "-", the type
		if fields := strings.Fields(line); len(fields) > 4 && strings.Contains(line, " - cgroup2 ") {
			if group, err := filepath.Rel(fields[3], own); err == nil && filepath.IsLocal(group) {
				return fields[4], group, true
			}
		}
	}
	return "", "", false
}
