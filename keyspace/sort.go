package keyspace

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"math/bits"
	"slices"

	"github.com/redoubt-db/redoubt/mvcc"
)

// ErrSortNumber means that an element, or the value that it is sorted by, is not a number.
var ErrSortNumber = errors.New("keyspace: sort by what is no number")

// Sorting says what SORT does with the elements of a list, set or sorted set. The zero value sorts them as numbers and returns all.
type Sorting struct {
	By         []byte   // a pattern of keys to sort by; nil sorts by the elements. Without a * in it, nothing is sorted
	Get        [][]byte // patterns of keys whose values are returned; if there is none, the elements are
	Offset     int64
	Count      int64 // negative means all
	Descending bool
	Alpha      bool
	Stable     bool // the result is stored
	Ordered    bool // a set that is not to be sorted is sorted as text: what is stored or given to scripts has an order
}

// What a sortItem and a string of the result count for, in bytes, on any machine.
const (
	sortItemBytes = 56
	sliceBytes    = 24
)

// sortResultBytes is the memory that a string of the result needs at least, until it is in a reply or a list.
const sortResultBytes = 2 * sliceBytes

// sortItem is an element with the value to sort it by.
type sortItem struct {
	item  []byte
	by    []byte  // with Alpha; nil if there is no such key
	score float64 // with Alpha, the first bytes of by, which decide most comparisons without a look at it
	rank  int     // before the sort; equal elements keep their order
}

// Sort returns the elements of the list, set or sorted set at key in order, or what Get makes of them, with nil for a missing key. The errors
// are ErrWrongType and ErrSortNumber. The result is valid as long as the view.
func (v *View) Sort(key []byte, s Sorting) ([][]byte, error) {
	if !v.Pauses || len(s.Get) == 0 && s.By == nil {
		return v.sort(key, s)
	}
	// Other keys are read between pauses, so all reads must be of one revision.
	if p, ok := v.pin(); ok {
		list, err := p.sort(key, s)
		if v.need, v.lookups = v.need|p.need, p.lookups; p.mv.Err() == nil {
			return list, err
		}
		if v.past || v.pinned {
			return nil, mvcc.ErrCompacted // compaction passed the view meanwhile
		}
	}
	v.Release() // results that are not held may not be used without the lock any more
	v.Pauses = false
	defer func() { v.Pauses = true }()
	return v.sort(key, s)
}

func (v *View) sort(key []byte, s Sorting) ([][]byte, error) {
	it, ok := v.Lookup(key)
	if !ok {
		return nil, nil
	}
	if it.Type != mvcc.List && it.Type != mvcc.Set && it.Type != mvcc.ZSet {
		return nil, ErrWrongType
	}
	v.noteUse(it)
	c, err := v.hold(it)
	if err != nil || v.Long(c.Len()) {
		return nil, err
	}
	if s.By != nil || len(s.Get) > 0 {
		v.searchKeys()
	}
	as := s.By != nil && !bytes.ContainsRune(s.By, '*')
	if as && it.Type == mvcc.Set && s.Ordered {
		as, s.Alpha, s.By = false, true, nil
	}
	var list []sortItem
	v.UnlockedFor(c.Len(), func() { list = v.sortItems(&c, it.Type, as && s.Descending) })
	if !as {
		if s.By == nil {
			v.UnlockedFor(len(list), func() { err = v.weigh(list, &s) })
		} else {
			err = v.weigh(list, &s)
		}
		if err != nil {
			return nil, err
		}
		v.Walked(len(list) * bits.Len(uint(len(list)))) // comparisons
		v.Apart(func() { sortFirst(list, s.end(len(list)), s.compare) })
	}
	return v.sorted(s.window(list), s.Get), nil
}

// sortItems returns the elements in their own order, or in reverse.
func (v *View) sortItems(c *mvcc.Collection, t mvcc.Type, backward bool) []sortItem {
	v.allowance.Take(c.Len() * sortItemBytes)
	list := make([]sortItem, 0, c.Len())
	tree := c.Tree
	if t == mvcc.ZSet {
		tree = c.Scores
	}
	tree.Ascend(0, func(e *mvcc.Element) bool {
		item := e.Name
		if t == mvcc.List {
			item = v.ElementValue(c, e)
		}
		v.work.name(item)
		list = append(list, sortItem{item: item, rank: len(list)})
		return true
	})
	if backward && t != mvcc.Set {
		slices.Reverse(list)
	}
	return list
}

// weigh finds the value by which each element is sorted. An element whose key is missing has the lowest weight.
func (v *View) weigh(list []sortItem, s *Sorting) error {
	for i := range list {
		by := list[i].item
		if s.By != nil {
			if v.turn(i) != nil {
				return nil
			}
			if by = v.byPattern(s.By, by); by == nil {
				continue
			}
		}
		v.work.more(stepsOfSort + (len(by)+len(list[i].item))/bytesOfStep)
		if s.Alpha {
			list[i].by, list[i].score = s.sortText(by)
			continue
		}
		score, ok := sortScore(by)
		if !ok {
			return ErrSortNumber
		}
		list[i].score = score
	}
	return nil
}

// sortScore reads a number as C's strtod does, up to a zero byte. All of the text must be a number; the empty string is 0.
func sortScore(b []byte) (float64, bool) {
	b, _, _ = bytes.Cut(b, []byte{0})
	if len(b) == 0 {
		return 0, true
	}
	f, n, outside := LeadingFloat(b)
	return f, n == len(b) && !outside && !math.IsNaN(f)
}

// sortText returns the part of a text that is compared, and its first six bytes as a number. The number is 0 only for a missing key, which so
// comes before all others.
func (s *Sorting) sortText(by []byte) ([]byte, float64) {
	if by == nil {
		return nil, 0
	}
	if !s.Stable { // like C's strcoll, which ends at a zero byte
		by, _, _ = bytes.Cut(by, []byte{0})
	}
	var first [8]byte
	copy(first[2:], by)
	return by, float64(binary.BigEndian.Uint64(first[:]) + 1)
}

func (s *Sorting) compare(a, b sortItem) int {
	order := cmp.Compare(a.score, b.score)
	switch {
	case order != 0:
	case s.Alpha:
		order = bytes.Compare(a.by, b.by)
	default:
		order = bytes.Compare(a.item, b.item)
	}
	switch {
	case order == 0:
		return a.rank - b.rank
	case s.Descending:
		return -order
	}
	return order
}

// window returns the elements that LIMIT selects.
func (s *Sorting) window(list []sortItem) []sortItem {
	return list[min(max(s.Offset, 0), int64(len(list))):s.end(len(list))]
}

// end returns where the elements that LIMIT selects end, of n.
func (s *Sorting) end(n int) int {
	if start := min(max(s.Offset, 0), int64(n)); s.Count >= 0 && s.Count < int64(n)-start {
		return int(start + s.Count)
	}
	return n
}

// sortFirst brings the least n items to the front, in order. The rest of the list is undefined afterwards.
func sortFirst[T any](list []T, n int, compare func(a, b T) int) {
	if n == 0 {
		return
	}
	have := min(2*n, len(list)) // the first of them are sorted, and the others are candidates
	slices.SortFunc(list[:have], compare)
	rest := list[have:]
	have = n
	for i := range rest {
		if compare(rest[i], list[n-1]) >= 0 {
			continue
		}
		if list[have], have = rest[i], have+1; have == 2*n {
			slices.SortFunc(list[:have], compare)
			have = n
		}
	}
	if have > n {
		slices.SortFunc(list[:have], compare)
	}
}

func (v *View) sorted(list []sortItem, get [][]byte) [][]byte {
	for range get { // one by one, since the product of both may overflow
		v.allowance.Take(len(list) * sliceBytes)
	}
	if v.Fork() != nil { // its allowance has no bound, and its monitor has to see the whole allocation
		v.allowance.Allocates(len(list) * len(get) * sortResultBytes)
	}
	var out [][]byte
	v.UnlockedFor(len(list), func() {
		out = make([][]byte, 0, len(list)*max(1, len(get)))
		for i := 0; i < len(list) && len(get) == 0; i++ {
			out = append(out, list[i].item)
		}
	})
	if len(get) == 0 {
		return out
	}
	for i, it := range list {
		if v.turn(i) != nil {
			return nil
		}
		for _, pattern := range get {
			out = append(out, v.byPattern(pattern, it.item))
		}
	}
	return out
}

// byPattern returns the string at the key that the pattern makes of an element, or the field of a hash if the pattern has "->". It returns nil
// if there is none. "#" stands for the element itself.
func (v *View) byPattern(pattern, item []byte) []byte {
	v.work.more(stepsOfWalk + (len(pattern)+len(item))/bytesCopiedOfStep)
	if string(pattern) == "#" {
		return item
	}
	before, after, found := bytes.Cut(pattern, []byte("*"))
	if !found {
		return nil
	}
	var field []byte
	if i := bytes.Index(after, []byte("->")); i >= 0 && i+2 < len(after) {
		after, field = after[:i], after[i+2:]
	}
	key := slices.Concat(before, item, after)
	v.work.lookUp(1)
	if field == nil {
		if value, ok, err := v.String(key); ok && err == nil {
			v.Read(len(value))
			return v.stay(value)
		}
		return nil
	}
	it, ok := v.Lookup(key)
	if !ok || it.Type != mvcc.Hash {
		return nil
	}
	v.noteUse(it)
	c, err := v.mv.PastCollection(it) // not held, since there may be as many as there are elements
	if err != nil {
		panic(&DiskError{err})
	}
	e, ok := c.Lookup(field)
	if !ok || e.Deadline != 0 && !v.before(e.Deadline) {
		return nil
	}
	v.work.more(stepsOfLookup + e.Len()/bytesOfStep)
	return v.stay(v.ElementValue(&c, &e))
}

// turn pauses every few elements. It returns an error if compaction passed the view meanwhile; then the caller begins again.
func (v *View) turn(i int) error {
	if i%pauseEvery == pauseEvery-1 {
		v.pause()
	}
	return v.mv.Err()
}
