package procs

import (
	"sync/atomic"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"
)

func TestQuota(t *testing.T) {
	for _, c := range []struct {
		name  string
		files map[string]string
		want  int // threads at once, of 8 processors
	}{
		{"no groups", nil, 8},
		{"a container of version 2", map[string]string{"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/cpu.max": "100000 100000\n"}, 1},
		{"half a processor", map[string]string{"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/cpu.max": "50000 100000\n"}, 1},
		{"one and a half", map[string]string{"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/cpu.max": "150000 100000\n"}, 2},
		{"more than there are", map[string]string{"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/cpu.max": "1600000 100000\n"}, 8},
		{"no limit", map[string]string{"proc/self/cgroup": "0::/a\n", "sys/fs/cgroup/a/cpu.max": "max 100000\n"}, 8},
		{"a limit of the group above", map[string]string{"proc/self/cgroup": "0::/system.slice/redoubt.service\n",
			"sys/fs/cgroup/system.slice/cpu.max":                 "200000 100000\n",
			"sys/fs/cgroup/system.slice/redoubt.service/cpu.max": "300000 100000\n"}, 2},
		{"version 1", map[string]string{"proc/self/cgroup": "4:memory:/a\n2:cpu,cpuacct:/b\n0::/\n",
			"sys/fs/cgroup/cpu/b/cpu.cfs_quota_us": "300000\n", "sys/fs/cgroup/cpu/b/cpu.cfs_period_us": "100000\n",
			"sys/fs/cgroup/cpu/cpu.cfs_quota_us": "-1\n"}, 3},
		{"version 1 in a container, which sees itself on top", map[string]string{"proc/self/cgroup": "2:cpu:/docker/0123\n",
			"sys/fs/cgroup/cpu/cpu.cfs_quota_us": "100000\n", "sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000\n"}, 1},
	} {
		system := fstest.MapFS{}
		for name, text := range c.files {
			system[name] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := capToQuota(8, cpuQuota(system)); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}

// TestLimitChanges: the process follows a limit that changes, up and down.
func TestLimitChanges(t *testing.T) { synctest.Test(t, testLimitChanges) }

func testLimitChanges(t *testing.T) {
	var limit, processors atomic.Int64
	limit.Store(1)
	tuner := newTuner(func(n int) { processors.Store(int64(n)) }, 4)
	tuner.allowedProcessors, tuner.limitCheckInterval = func() int { return int(limit.Load()) }, time.Millisecond
	tuner.Start(func() LoadCounters { return LoadCounters{} })
	defer tuner.Stop()
	for _, n := range []int64{1, 3, 1, 2} {
		limit.Store(n)
		tuner.Heavy(true) // so that nothing else reduces the number
		for deadline := time.Now().Add(20 * time.Second); processors.Load() != n; time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("%d processors, want %d", processors.Load(), n)
			}
		}
		tuner.Heavy(false)
	}
}
