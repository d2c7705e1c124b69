package mvcc

import (
	"bytes"
	"encoding/binary"
	"slices"
	"unsafe"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// keySortItem is a handle with the eight bytes of its key that distinguish most keys of the
// keyspace. With them, sorting rarely has to look at a cell.
type keySortItem struct {
	keyPrefix uint64
	keyHandle uint32
}

const (
	buckets       = 1 << 16 // by the top 16 bits of the prefix
	bucketSortMin = 1 << 10 // fewer keys are not worth the buckets; each flush in the history leaves a keyspace
	sortJobs      = 16
	sortItemSize  = unsafe.Sizeof(keySortItem{})
)

// buildTrees fills the trees of all keyspaces. It sorts the handles first and appends them in
// order, since inserts at random positions would take two microseconds each.
func (s *Store) buildTrees() {
	counts := map[KeyspaceID]int{}
	for ref := s.cellArena.Next(0); ref != 0; ref = s.cellArena.Next(ref) {
		counts[KeyspaceID(s.cell(uint32(ref)).keyspaceID)]++
	}
	scratch := slab.New(slab.Options{UseGoHeap: s.o.UseGoHeap})
	defer scratch.Release()
	lists := map[KeyspaceID][]keySortItem{}
	for ks, n := range counts {
		lists[ks] = scratchItems(scratch, n)[:0]
	}
	for ref := s.cellArena.Next(0); ref != 0; ref = s.cellArena.Next(ref) {
		ks := KeyspaceID(s.cell(uint32(ref)).keyspaceID)
		lists[ks] = append(lists[ks], keySortItem{keyHandle: uint32(ref)})
	}
	for ks, list := range lists {
		t := s.keyspacesByID[ks].orderedKeys
		for _, it := range s.sortKeys(list, scratch) {
			t.insertLast(it.keyHandle)
		}
	}
}

func scratchItems(a *slab.Arena, n int) []keySortItem {
	return unsafe.Slice((*keySortItem)(a.Pointer(a.Alloc(n*int(sortItemSize)))), n)
}

// sortKeys sorts handles of one keyspace by key: first into buckets, then within each bucket.
func (s *Store) sortKeys(list []keySortItem, scratch *slab.Arena) []keySortItem {
	if len(list) < bucketSortMin {
		slices.SortFunc(list, func(a, b keySortItem) int {
			return bytes.Compare(s.key(s.cell(a.keyHandle)), s.key(s.cell(b.keyHandle)))
		})
		return list
	}
	skip := s.commonPrefix(list)
	ends := make([]int, buckets+1)
	for i := range list {
		list[i].keyPrefix = prefix(s.key(s.cell(list[i].keyHandle))[skip:])
		ends[list[i].keyPrefix>>48+1]++
	}
	for i := range buckets {
		ends[i+1] += ends[i]
	}
	sorted := scratchItems(scratch, len(list))
	at := slices.Clone(ends[:buckets])
	for _, it := range list {
		b := it.keyPrefix >> 48
		sorted[at[b]] = it
		at[b]++
	}
	compare := func(a, b keySortItem) int {
		if a.keyPrefix != b.keyPrefix {
			if a.keyPrefix < b.keyPrefix {
				return -1
			}
			return 1
		}
		return bytes.Compare(s.key(s.cell(a.keyHandle)), s.key(s.cell(b.keyHandle)))
	}
	bounds := jobBounds(ends, len(list))
	s.run(len(bounds)-1, func(job int) {
		for b := bounds[job]; b < bounds[job+1]; b++ {
			slices.SortFunc(sorted[ends[b]:ends[b+1]], compare)
		}
	})
	return sorted
}

// jobBounds divides the buckets into runs with about equally many items.
func jobBounds(ends []int, n int) []int {
	bounds := []int{0}
	for b := range buckets {
		if ends[b+1] >= n*len(bounds)/sortJobs && len(bounds) < sortJobs {
			bounds = append(bounds, b+1)
		}
	}
	return append(bounds, buckets)
}

// commonPrefix returns the length of the prefix that all keys share.
func (s *Store) commonPrefix(list []keySortItem) int {
	first := s.key(s.cell(list[0].keyHandle))
	n := len(first)
	for _, it := range list {
		k := s.key(s.cell(it.keyHandle))
		n = min(n, len(k))
		for !bytes.Equal(k[:n], first[:n]) {
			n--
		}
		if n == 0 {
			break
		}
	}
	return n
}

func prefix(k []byte) uint64 {
	if len(k) >= 8 {
		return binary.BigEndian.Uint64(k)
	}
	var b [8]byte
	copy(b[:], k)
	return binary.BigEndian.Uint64(b[:])
}
