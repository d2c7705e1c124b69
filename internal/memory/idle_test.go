package memory

import "testing"

func TestIdleDetector(t *testing.T) {
	const (
		mib   = 1 << 20
		first = releaseAfterSeconds + 1 // the second in which memory is released; the very first second is busy
		dead  = collectAfterSeconds + 1 // the second in which garbage is collected
	)
	heap, engine := ReleasePlan{ReturnHeapPages: true}, ReleasePlan{FreeMemtables: true}
	for _, c := range []struct {
		name   string
		heaps  []goHeapStats // one a second
		engine int64
		want   map[int]ReleasePlan // by the second
	}{
		{"quiet, and much is free", repeated(first+collectAfterSeconds+1, goHeapStats{objectBytes: 10 * mib, liveBytes: 8 * mib,
			freeBytes: 6 * mib}, 0), 0,
			map[int]ReleasePlan{first: heap, first + collectAfterSeconds: heap}},
		{"quiet, and much is dead", repeated(first+1, goHeapStats{objectBytes: 10 * mib, liveBytes: 5 * mib}, 0), 0, map[int]ReleasePlan{
			dead: {CollectGarbage: true}, first: heap,
		}},
		{"what the last collection found alive may be dead", uncollected(repeated(first-1, goHeapStats{
			objectBytes: 90 * mib, liveBytes: 90 * mib,
		}, 0)),
			0, map[int]ReleasePlan{dead: {CollectGarbage: true}}},
		{"a little is allocated", repeated(first+1, goHeapStats{objectBytes: 10 * mib, liveBytes: 5 * mib}, mib), 0, map[int]ReleasePlan{
			dead: {CollectGarbage: true}, first: heap,
		}},
		{"at work", repeated(first+1, goHeapStats{objectBytes: 10 * mib, liveBytes: 5 * mib}, mib+1), 8 * mib, nil},
		{"little is free", repeated(20, goHeapStats{objectBytes: 10 * mib, liveBytes: 8 * mib, freeBytes: mib}, 0), 0, nil},
		{"little beside what is alive", repeated(first+1, goHeapStats{objectBytes: 100 * mib, liveBytes: 100 * mib, freeBytes: 24 * mib},
			0), 0, nil},
		{"a quarter of what is alive", repeated(first+1, goHeapStats{objectBytes: 100 * mib, liveBytes: 100 * mib, freeBytes: 25 * mib},
			0), 0,
			map[int]ReleasePlan{first: heap}},
		{"more is alive than there are objects, as they are counted one after the other",
			repeated(first+1, goHeapStats{objectBytes: 5 * mib, liveBytes: 6 * mib, freeBytes: 3 * mib}, 0), 0, nil},
		{"work in between", append(repeated(releaseAfterSeconds-1, goHeapStats{freeBytes: 6 * mib}, 0),
			repeated(first, goHeapStats{totalAllocatedBytes: 9 * mib, freeBytes: 6 * mib}, 0)...), 0, map[int]ReleasePlan{
			2 * releaseAfterSeconds: heap,
		}},
		{"work behind", append(repeated(first, goHeapStats{}, 0), repeated(first, goHeapStats{totalAllocatedBytes: 9 * mib}, 0)...), 0,
			nil},
		{"memtables", repeated(first+1, goHeapStats{}, 0), 4 * mib, map[int]ReleasePlan{first: engine}},
		{"little in memtables", repeated(first+1, goHeapStats{}, 0), 4*mib - 1, nil},
		{"all", repeated(first+1, goHeapStats{freeBytes: 6 * mib}, 0), 4 * mib, map[int]ReleasePlan{
			first: {ReturnHeapPages: true, FreeMemtables: true},
		}},
	} {
		watch := IdleDetector{}
		for i, h := range c.heaps {
			if got := watch.tick(h, c.engine); got != c.want[i+1] {
				t.Errorf("%s: %+v is given back at second %d, want %+v", c.name, got, i+1, c.want[i+1])
			}
		}
	}
}

// repeated returns n readings of the runtime's metrics. Each has allocated more bytes than the one
// before, and a collection runs after the first.
func repeated(n int, h goHeapStats, more uint64) (list []goHeapStats) {
	h.totalAllocatedBytes += 100 << 20 // by startup
	for range n {
		list = append(list, h)
		h.totalAllocatedBytes += more
		h.gcCycles = 1
	}
	return list
}

func uncollected(list []goHeapStats) []goHeapStats {
	for i := range list {
		list[i].gcCycles = 0
	}
	return list
}

func TestReadGoHeap(t *testing.T) {
	if h := readGoHeap(); h.totalAllocatedBytes == 0 || h.objectBytes == 0 || h.totalAllocatedBytes < h.objectBytes/2 {
		t.Errorf("%+v", h)
	}
}
