package procs

import (
	"io/fs"
	"math"
	"path"
	"strconv"
	"strings"
)

// quota returns how many processors the control groups of this process allow, or 0 if there is no limit. system is the root of the file
// system. A group's limit also applies to the groups below it, so quota reads all of them on the way up. A container sees its own group as the
// topmost.
//
//	cpu.max "150000 100000" is 1.5 processors, as is cpu.cfs_quota_us 150000 with cpu.cfs_period_us 100000
func quota(system fs.FS) float64 {
	text, err := fs.ReadFile(system, "proc/self/cgroup")
	if err != nil {
		return 0
	}
	least := math.Inf(1)
	for line := range strings.Lines(string(text)) {
		parts := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(parts) < 3 {
			continue
		}
		root, read := "sys/fs/cgroup", quotaOfTwo
		if parts[0] != "0" { // version 1, where each resource has its own groups
			if !strings.Contains(","+parts[1]+",", ",cpu,") {
				continue
			}
			root, read = "sys/fs/cgroup/cpu", quotaOfOne
		}
		for group := path.Clean("/" + parts[2]); ; group = path.Dir(group) {
			if n := read(system, path.Join(root, group)); n > 0 {
				least = min(least, n)
			}
			if group == "/" {
				break
			}
		}
	}
	if math.IsInf(least, 1) {
		return 0
	}
	return least
}

func quotaOfTwo(system fs.FS, dir string) float64 {
	b, _ := fs.ReadFile(system, path.Join(dir, "cpu.max"))
	allowed, period, _ := strings.Cut(strings.TrimSpace(string(b)), " ")
	return share(allowed, period)
}

func quotaOfOne(system fs.FS, dir string) float64 {
	allowed, _ := fs.ReadFile(system, path.Join(dir, "cpu.cfs_quota_us"))
	period, _ := fs.ReadFile(system, path.Join(dir, "cpu.cfs_period_us"))
	return share(strings.TrimSpace(string(allowed)), strings.TrimSpace(string(period)))
}

// share returns 0 if there is no limit: "max", -1, or nothing.
func share(allowed, period string) float64 {
	a, err := strconv.ParseFloat(allowed, 64)
	p, err2 := strconv.ParseFloat(period, 64)
	if err != nil || err2 != nil || a <= 0 || p <= 0 {
		return 0
	}
	return a / p
}

// within returns how many threads should run at once on that many processors with a quota. A part of a processor counts as one.
func within(processors int, quota float64) int {
	if quota > 0 {
		processors = min(processors, int(math.Ceil(quota)))
	}
	return max(1, processors)
}
