package memory

import "testing"

func TestIdleDetector(t *testing.T) {
	const (
		mib   = 1 << 20
		first = releaseAfterSeconds + 1 // the second in which memory is released; the very first second is busy
		dead  = collectAfterSeconds + 1 // the second in which garbage is collected
	)
	heap, engine := Release{Heap: true}, Release{Memtables: true}
	for _, c := range []struct {
		name   string
		heaps  []goHeap // one a second
		engine int64
		want   map[int]Release // by the second
	}{
		{"quiet, and much is free", repeated(first+collectAfterSeconds+1, goHeap{objects: 10 * mib, live: 8 * mib, free: 6 * mib}, 0), 0,
			map[int]Release{first: heap, first + collectAfterSeconds: heap}},
		{"quiet, and much is dead", repeated(first+1, goHeap{objects: 10 * mib, live: 5 * mib}, 0), 0, map[int]Release{
			dead: {Garbage: true}, first: heap,
		}},
		{"what the last collection found alive may be dead", uncollected(repeated(first-1, goHeap{objects: 90 * mib, live: 90 * mib}, 0)),
			0, map[int]Release{dead: {Garbage: true}}},
		{"a little is allocated", repeated(first+1, goHeap{objects: 10 * mib, live: 5 * mib}, mib), 0, map[int]Release{
			dead: {Garbage: true}, first: heap,
		}},
		{"at work", repeated(first+1, goHeap{objects: 10 * mib, live: 5 * mib}, mib+1), 8 * mib, nil},
		{"little is free", repeated(20, goHeap{objects: 10 * mib, live: 8 * mib, free: mib}, 0), 0, nil},
		{"little beside what is alive", repeated(first+1, goHeap{objects: 100 * mib, live: 100 * mib, free: 24 * mib}, 0), 0, nil},
		{"a quarter of what is alive", repeated(first+1, goHeap{objects: 100 * mib, live: 100 * mib, free: 25 * mib}, 0), 0,
			map[int]Release{first: heap}},
		{"more is alive than there are objects, as they are counted one after the other",
			repeated(first+1, goHeap{objects: 5 * mib, live: 6 * mib, free: 3 * mib}, 0), 0, nil},
		{"work in between", append(repeated(releaseAfterSeconds-1, goHeap{free: 6 * mib}, 0),
			repeated(first, goHeap{allocated: 9 * mib, free: 6 * mib}, 0)...), 0, map[int]Release{2 * releaseAfterSeconds: heap}},
		{"work behind", append(repeated(first, goHeap{}, 0), repeated(first, goHeap{allocated: 9 * mib}, 0)...), 0, nil},
		{"memtables", repeated(first+1, goHeap{}, 0), 4 * mib, map[int]Release{first: engine}},
		{"little in memtables", repeated(first+1, goHeap{}, 0), 4*mib - 1, nil},
		{"all", repeated(first+1, goHeap{free: 6 * mib}, 0), 4 * mib, map[int]Release{first: {Heap: true, Memtables: true}}},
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
func repeated(n int, h goHeap, more uint64) (list []goHeap) {
	h.allocated += 100 << 20 // by startup
	for range n {
		list = append(list, h)
		h.allocated += more
		h.cycles = 1
	}
	return list
}

func uncollected(list []goHeap) []goHeap {
	for i := range list {
		list[i].cycles = 0
	}
	return list
}

func TestReadGoHeap(t *testing.T) {
	if h := readGoHeap(); h.allocated == 0 || h.objects == 0 || h.allocated < h.objects/2 {
		t.Errorf("%+v", h)
	}
}
