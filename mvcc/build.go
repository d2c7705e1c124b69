package mvcc

import (
	"bytes"
	"encoding/binary"
	"iter"
	"math/bits"
	"slices"
	"unsafe"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// Startup sorts words that have 32 bits of a sort key in the high half, and a handle in the low
// half. They are sorted in place, so that takes 8 bytes for each key.

const (
	sortKeyBytes    = 4
	radixSortMin    = 64 // fewer words are sorted by comparisons
	nameRoundsMax   = 16 // names that still look equal after this many sort keys are compared in full
	sortJobs        = 16
	sortJobWordsMin = 1 << 10 // each flush in the history leaves a keyspace, and most are small
)

// buildTrees fills the trees of all keyspaces. It sorts the handles first and appends them in
// order, since inserts at random positions would take two microseconds each. It also counts the
// collections, which a replay has not done.
func (s *Store) buildTrees() {
	scratch := slab.New(slab.Options{UseGoHeap: s.o.UseGoHeap})
	defer scratch.Release()
	words := scratchWords(scratch, s.KeyCount())
	for ref := s.cellArena.Next(0); ref != 0; ref = s.cellArena.Next(ref) {
		if c := s.cell(uint32(ref)); c.flags&cellUsed != 0 {
			words = append(words, entry(c.keyspaceID, uint32(ref)))
			s.recount(c)
		}
	}
	sortWords(words)
	for list := range equalRuns(words) {
		t := s.keyspacesByID[KeyspaceID(list[0]>>32)].orderedKeys
		s.sortByName(list)
		for _, word := range list {
			t.insertLast(uint32(word))
		}
	}
}

// scratchWords returns an empty list with a capacity of at least n.
func scratchWords(a *slab.Arena, n int) []uint64 {
	return unsafe.Slice((*uint64)(a.Pointer(a.Alloc(8*(n+1)))), n)[:0]
}

// sortByName sorts the handles of one keyspace. Jobs share the work after the first round.
func (s *Store) sortByName(list []uint64) {
	offset := s.sortByNamePart(list, 0)
	var parts [][]uint64
	for size := max(len(list)/sortJobs, sortJobWordsMin); len(list) > 0; {
		end := min(size, len(list))
		for end < len(list) && list[end]>>32 == list[end-1]>>32 {
			end++
		}
		parts, list = append(parts, list[:end]), list[end:]
	}
	s.run(len(parts), func(job int) { s.sortRunsByName(parts[job], offset, nameRoundsMax) })
}

// sortRunsByName completes the order of a list that is sorted by the first offset bytes of names.
func (s *Store) sortRunsByName(list []uint64, offset, rounds int) {
	for run := range equalRuns(list) {
		if len(run) > 2 && rounds > 0 {
			s.sortRunsByName(run, s.sortByNamePart(run, offset), rounds-1)
		} else if len(run) > 1 {
			slices.SortFunc(run, func(a, b uint64) int { return bytes.Compare(s.nameOf(a), s.nameOf(b)) })
		}
	}
}

// sortByNamePart sorts names that are equal up to an offset by the next bytes in which they differ.
// It returns the offset after those. Names count as padded with zeros.
func (s *Store) sortByNamePart(list []uint64, offset int) int {
	common := s.nameOf(list[0])
	for i := 1; i < len(list) && len(common) > offset; i++ {
		for name := s.nameOf(list[i]); !bytes.HasPrefix(name, common); {
			common = common[:len(common)-1]
		}
	}
	offset = max(offset, len(common))
	for some := range slices.Chunk(list, PrefetchMax) {
		s.prefetchCells(some)
		for i, word := range some {
			var part [sortKeyBytes]byte
			name := s.nameOf(word)
			copy(part[:], name[min(offset, len(name)):])
			some[i] = entry(binary.BigEndian.Uint32(part[:]), uint32(word))
		}
	}
	sortWords(list)
	return offset + sortKeyBytes
}

func (s *Store) nameOf(word uint64) []byte { return s.key(s.cell(uint32(word))) }

// equalRuns yields the parts of a list that have the same sort key. The caller may change them.
func equalRuns(list []uint64) iter.Seq[[]uint64] {
	return func(yield func([]uint64) bool) {
		for start, end := 0, 0; start < len(list); start = end {
			for end < len(list) && list[end]>>32 == list[start]>>32 {
				end++
			}
			if !yield(list[start:end]) {
				return
			}
		}
	}
}

// sortWords sorts by the sort keys. It is a radix sort that begins at the highest bit that differs.
func sortWords(list []uint64) {
	if len(list) < radixSortMin {
		slices.Sort(list)
		return
	}
	var differing uint64
	for _, word := range list {
		differing |= word ^ list[0]
	}
	if differing>>32 == 0 {
		return
	}
	shift := max(bits.Len64(differing)-8, 32)
	var next, ends [256]int
	for _, word := range list {
		ends[byte(word>>shift)]++
	}
	for b := 1; b < len(ends); b++ {
		next[b] = ends[b-1]
		ends[b] += ends[b-1]
	}
	start := 0
	for b, end := range &ends {
		for next[b] < end {
			for i := next[b]; i < end; i++ { // these swaps do not wait for each other
				to := &next[byte(list[i]>>shift)]
				list[i], list[*to] = list[*to], list[i]
				*to++
			}
		}
		if end-start > 1 {
			sortWords(list[start:end])
		}
		start = end
	}
}
