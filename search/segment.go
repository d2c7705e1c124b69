package search

import (
	"bytes"
	"iter"
	"math"
	"math/bits"
	"slices"
	"sort"
	"unsafe"

	"github.com/zeebo/xxh3"

	"github.com/redoubt-db/redoubt/internal/geo"
)

// segment holds the indexed form of up to segmentDocumentsMax documents, numbered from 0. It never
// changes, and its arrays have no pointers that the garbage collector would have to follow.
type segment struct {
	keys     lists[byte]
	keyTable []uint32 // open addressing; an entry has 16 bits of the key's hash, and the document plus 1

	valid    docSet    // the documents that are not failures, opaque, or left out by the filter
	failures []failure // in the order of their documents
	opaque   []uint16  // documents that were too expensive to index; each search reads them

	// The documents with a Text that has several values, or more words than a posting can number.
	unpositioned docSet

	deadlines     []int64 // when the key or its first field expires, or never; nil if all are never
	firstDeadline int64
	scores        []float64 // nil without SCORE_FIELD
	fields        []segmentField
	bytes         int64
}

// never is the deadline of a document that does not expire.
const never = math.MaxInt64

// failure is a document that is left out because of the value of a field.
type failure struct{ doc, field uint16 }

// segmentField holds one field of all documents. Only what its type needs is set.
type segmentField struct {
	present docSet // with INDEXMISSING

	// By document.
	numbers    lists[float64]
	points     lists[geo.Point]
	sortTexts  lists[byte] // with SORTABLE: empty for a missing field, or else a zero byte and the text
	wordCounts []uint32
	vectors    lists[storedVector]
	components []int8 // of all vectors

	// By term. Terms are words or tags, in the order of their bytes.
	terms    lists[byte]
	postings lists[posting]
	byStem   []uint64 // sorted; for each word that is stemmed, stemHash<<32 | term
}

// posting is one occurrence of a term. Its position counts the words of the field, and is not valid
// for a document in segment.unpositioned. The postings of a term are sorted.
type posting struct{ doc, position uint16 }

func (s *segment) len() int { return s.keys.len() }

// find returns the document at a key with that hash.
func (s *segment) find(key []byte, hash uint64) (doc int, ok bool) {
	mask := uint64(len(s.keyTable) - 1)
	for at := hash & mask; s.keyTable[at] != 0; at = (at + 1) & mask {
		entry := s.keyTable[at]
		if doc = int(uint16(entry)) - 1; entry>>16 == uint32(hash>>48) && bytes.Equal(s.keys.at(doc), key) {
			return doc, true
		}
	}
	return 0, false
}

func (s *segment) buildKeyTable() {
	s.keyTable = make([]uint32, 1<<bits.Len(uint(s.len()*3/2)))
	mask := uint64(len(s.keyTable) - 1)
	for doc := range s.len() {
		hash := xxh3.Hash(s.keys.at(doc))
		at := hash & mask
		for s.keyTable[at] != 0 {
			at = (at + 1) & mask
		}
		s.keyTable[at] = uint32(hash>>48)<<16 | uint32(doc+1)
	}
}

// firstTermFrom returns the first term that is not less than text.
func (f *segmentField) firstTermFrom(text []byte) int {
	return sort.Search(f.terms.len(), func(t int) bool { return bytes.Compare(f.terms.at(t), text) >= 0 })
}

func (f *segmentField) findTerm(text []byte) (term int, ok bool) {
	term = f.firstTermFrom(text)
	return term, term < f.terms.len() && bytes.Equal(f.terms.at(term), text)
}

// stemHash is never 0.
func stemHash(stem string) uint32 { return uint32(xxh3.HashString(stem)) | 1 }

// lists stores a sequence of lists in one array.
type lists[T any] struct {
	values []T
	ends   []uint32
}

func (l *lists[T]) len() int { return len(l.ends) }

func (l *lists[T]) bounds(i int) (start, end uint32) {
	if i > 0 {
		start = l.ends[i-1]
	}
	return start, l.ends[i]
}

func (l *lists[T]) at(i int) []T {
	start, end := l.bounds(i)
	return l.values[start:end:end]
}

// add appends a list: the values that were appended since the last call, and these.
func (l *lists[T]) add(values ...T) {
	l.values = append(l.values, values...)
	l.ends = append(l.ends, uint32(len(l.values)))
}

func (l *lists[T]) trim() (bytes int64) { return trim(&l.values) + trim(&l.ends) }
func (l *lists[T]) bytes() int64        { return bytesOf(l.values) + bytesOf(l.ends) }

func bytesOf[T any](s []T) int64 { return int64(cap(s)) * int64(unsafe.Sizeof(*new(T))) }

// trim frees the spare capacity of a slice, and returns its size.
func trim[S ~[]T, T any](s *S) (bytes int64) {
	if cap(*s) > len(*s)+len(*s)/16 {
		*s = append(make(S, 0, len(*s)), *s...)
	}
	return bytesOf(*s)
}

// docSet has a bit for each document of a segment.
type docSet []uint64

func newDocSet(documents int) docSet { return make(docSet, (documents+63)/64) }

func (s docSet) has(doc int) bool { return s[uint(doc)/64]>>(uint(doc)%64)&1 != 0 }
func (s docSet) add(doc int)      { s[uint(doc)/64] |= 1 << (uint(doc) % 64) }
func (s docSet) remove(doc int)   { s[uint(doc)/64] &^= 1 << (uint(doc) % 64) }

// extend sets the bit of a document that follows all others.
func (s *docSet) extend(doc int, value bool) {
	if doc%64 == 0 {
		*s = append(*s, 0)
	}
	if value {
		s.add(doc)
	}
}

func (s docSet) isEmpty() bool {
	return !slices.ContainsFunc(s, func(word uint64) bool { return word != 0 })
}

func (s docSet) count() (n int) {
	for _, word := range s {
		n += bits.OnesCount64(word)
	}
	return n
}

// keep removes the documents that other lacks, and subtract those that it has. Both return s.
func (s docSet) keep(other docSet) docSet {
	for i, word := range other {
		s[i] &= word
	}
	return s
}

func (s docSet) subtract(other docSet) docSet {
	for i, word := range other {
		s[i] &^= word
	}
	return s
}

// all yields the documents in order. The loop may remove the current one.
func (s docSet) all() iter.Seq[int] {
	return func(yield func(int) bool) {
		for i, word := range s {
			for ; word != 0; word &= word - 1 {
				if !yield(i*64 + bits.TrailingZeros64(word)) {
					return
				}
			}
		}
	}
}
