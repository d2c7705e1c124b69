package procs

import (
	"io/fs"
	"math"
	"path"
	"strconv"
	"strings"
)

// cpuQuota returns how many processors the cgroups of this process allow, or 0 if there is no
// limit. system is the root of the file system. A cgroup's limit also applies to its descendants,
// so all ancestors are read. A container sees its own cgroup as the root.
//
// For example, cpu.max "150000 100000" is 1.5 processors, as is cpu.cfs_quota_us 150000 with
// cpu.cfs_period_us 100000.
func cpuQuota(system fs.FS) float64 {
	text, err := fs.ReadFile(system, "proc/self/cgroup")
	if err != nil {
		return 0
	}
	lowest := math.Inf(1)
	for line := range strings.Lines(string(text)) {
		parts := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(parts) < 3 {
			continue
		}
		root, read := "sys/fs/cgroup", quotaV2
		if parts[0] != "0" { // cgroup v1, where each resource has its own hierarchy
			if !strings.Contains(","+parts[1]+",", ",cpu,") {
				continue
			}
			root, read = "sys/fs/cgroup/cpu", quotaV1
		}
		for group := path.Clean("/" + parts[2]); ; group = path.Dir(group) {
			if n := read(system, path.Join(root, group)); n > 0 {
				lowest = min(lowest, n)
			}
			if group == "/" {
				break
			}
		}
	}
	if math.IsInf(lowest, 1) {
		return 0
	}
	return lowest
}

func quotaV2(system fs.FS, dir string) float64 {
	b, _ := fs.ReadFile(system, path.Join(dir, "cpu.max"))
	allowed, period, _ := strings.Cut(strings.TrimSpace(string(b)), " ")
	return parseQuota(allowed, period)
}

func quotaV1(system fs.FS, dir string) float64 {
	allowed, _ := fs.ReadFile(system, path.Join(dir, "cpu.cfs_quota_us"))
	period, _ := fs.ReadFile(system, path.Join(dir, "cpu.cfs_period_us"))
	return parseQuota(strings.TrimSpace(string(allowed)), strings.TrimSpace(string(period)))
}

// parseQuota returns allowed/period, or 0 if there is no limit ("max", -1 or empty).
func parseQuota(allowed, period string) float64 {
	a, err := strconv.ParseFloat(allowed, 64)
	p, err2 := strconv.ParseFloat(period, 64)
	if err != nil || err2 != nil || a <= 0 || p <= 0 {
		return 0
	}
	return a / p
}

// capToQuota returns how many threads should run at once on that many processors under a CPU quota.
// A fraction of a processor counts as one.
func capToQuota(processors int, limit float64) int {
	if limit > 0 {
		processors = min(processors, int(math.Ceil(limit)))
	}
	return max(1, processors)
}
