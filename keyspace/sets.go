package keyspace

import (
	"iter"
	"slices"
	"strconv"

	"github.com/redoubt-db/redoubt/mvcc"
)

// A member of a set is an element of that name. If a set has only integers, and not too many, Redis
// stores it as an intset and returns the members in numerical order. It returns other small sets in
// the order of insertion. So does this program.

// SetWriter is a handle for changing the set at a key.
type SetWriter struct{ collectionWriter }

// SetAt returns the set at key, which may be absent; ErrWrongType if it is another type.
func (tx *Tx) SetAt(key []byte) (SetWriter, error) {
	e, err := tx.elements(key, mvcc.Set)
	return SetWriter{e}, err
}

// Add adds a member. It returns false, and changes nothing, if the set has that member.
func (s *SetWriter) Add(name []byte) bool {
	if s.Has(name) {
		return false
	}
	ints := !s.keyExists || s.item.EncodingHint == HintCompact
	if ints {
		if _, ints = ParseInt(name); !ints {
			s.markLarge()
		}
	}
	s.put(mvcc.Element{Name: name})
	if ints && int64(s.Len()) > s.tx.space.listpackLimits.intsetEntriesMax {
		s.markLarge()
	}
	return true
}

// Remove removes a member. It returns false if there is no such member.
func (s *SetWriter) Remove(name []byte) bool { return s.remove(mvcc.Element{Name: name}) }

// Has reports whether name is a member.
func (s *SetWriter) Has(name []byte) bool { return s.lookup(name) != nil }

// Pop removes n random members, or all if there are fewer. They are valid until the request ends.
func (s *SetWriter) Pop(n int) [][]byte {
	n = min(n, s.Len())
	s.tx.expectPops(n)
	list := make([][]byte, 0, n)
	if n > 0 && n == s.Len() {
		names := arenaFor(n)
		s.collection().Ascend(0, func(e *mvcc.Element) bool {
			list = append(list, names.copy(e.Name))
			return true
		})
		s.deleteKey()
		return list
	}
	s.Reserve(n)
	for range n {
		list = append(list, s.tx.storeTx.RemoveAt(&s.item, s.tx.rng.below(s.Len())).Name)
	}
	if n > 0 && s.Len()*popRebuildRatio <= n {
		s.shrink()
	}
	return list
}

// popRebuildRatio mirrors Redis: if a pop removes at least this many times as many members as
// remain, Redis builds a new set from the remaining ones, which may be compact again.
const popRebuildRatio = 5

// shrink gives the set its compact form if that fits.
func (s *SetWriter) shrink() {
	m, fits := s.Members(), s.item.EncodingHint != HintCompact && int64(s.Len()) <= s.tx.space.listpackLimits.intsetEntriesMax
	m.each(func(name []byte) bool {
		if fits {
			_, fits = ParseInt(name)
		}
		return fits
	})
	if fits {
		a := s.item.KeyAttrs
		a.EncodingHint = HintCompact
		s.item = s.tx.storeTx.SetAttr(s.tx.keyspace, s.key, a)
	}
}

// Members returns the current members of the set. They are valid until its next change.
func (s *SetWriter) Members() SetReader {
	if !s.keyExists {
		return SetReader{}
	}
	return SetReader{collection: s.collectionForScan(), keyExists: true, allIntegers: s.item.EncodingHint == HintCompact,
		stepMeter:            s.tx.stepMeter,
		usesLinearAlgorithms: s.tx.Since(SemanticsOfWork), showsWriteOrder: s.tx.Since(SemanticsOfSetOrder),
		sortsAfterFiltering: s.tx.Since(SemanticsOfSetFilters)}
}

// StoreSet replaces the value of key by a set of those members, and raises the event. The names
// must be different, and must not alias the old value. Without members, the key is deleted.
func (tx *Tx) StoreSet(key []byte, names [][]byte, event string) {
	if len(names) == 0 {
		if tx.Delete(key) {
			tx.Notify(ClassGeneric, "del", key)
		}
		return
	}
	tx.beginStore(len(names))
	e := tx.newElements(key, mvcc.Set)
	e.create(tx.space.listpackLimits.setHint(names))
	for _, name := range names {
		e.put(mvcc.Element{Name: name})
	}
	tx.Notify(ClassSet, event, key)
}

// SetReader is a set for reading. The zero value stands for an absent key.
type SetReader struct {
	collection           mvcc.Collection
	keyExists            bool
	allIntegers          bool // all are integers, and Redis would return them in numerical order
	usesLinearAlgorithms bool // use the algorithms of SemanticsOfWork, which give the same results in fewer steps
	showsWriteOrder      bool // if it is small
	sortsAfterFiltering  bool // see SemanticsOfSetFilters
	stepMeter            stepMeter
}

// SetAt returns the set at key, which is empty if there is none; ErrWrongType if it is of another
// type. It is valid as long as the view.
func (v *View) SetAt(key []byte) (SetReader, error) {
	it, ok := v.Lookup(key)
	if !ok {
		return SetReader{}, nil
	}
	if it.Type != mvcc.Set {
		return SetReader{}, ErrWrongType
	}
	return SetReader{collection: v.openCollection(it), keyExists: true, allIntegers: it.EncodingHint == HintCompact,
		stepMeter: v.stepMeter, usesLinearAlgorithms: v.Since(SemanticsOfWork), showsWriteOrder: v.Since(SemanticsOfSetOrder),
		sortsAfterFiltering: v.Since(SemanticsOfSetFilters)}, nil
}

// Exists reports whether the key exists.
func (r *SetReader) Exists() bool { return r.keyExists }

// Len returns the number of members.
func (r *SetReader) Len() int {
	if !r.keyExists {
		return 0
	}
	return r.collection.Len()
}

// Has reports whether name is a member.
func (r *SetReader) Has(name []byte) bool {
	if !r.keyExists {
		return false
	}
	r.chargeLookup(name, r.collection.Len())
	_, ok := r.collection.Lookup(name)
	return ok
}

func (r *SetReader) chargeLookup(name []byte, setLen int) {
	r.stepMeter.chargeLookups(1)
	r.stepMeter.chargeName(name)
	if setLen >= longMin { // the tree is deeper, and not in the CPU cache
		r.stepMeter.chargeBudgeted(stepsPerLookup)
	}
}

// At returns the member with index i, which must be below Len.
func (r *SetReader) At(i int) []byte {
	e, _ := r.collection.At(i)
	return e.Name
}

// All calls fn with the members until fn returns false. Integers come in numerical order.
func (r *SetReader) All(fn func(name []byte) bool) {
	switch {
	case !r.keyExists:
	case r.allIntegers:
		inNumericalOrder(r.each, r.Len(), fn)
	case r.hasWriteOrder():
		r.eachInWriteOrder(fn)
	default:
		r.each(fn)
	}
}

func (r *SetReader) each(fn func(name []byte) bool) {
	r.eachElement(func(e *mvcc.Element) bool { return fn(e.Name) })
}

func (r *SetReader) eachElement(fn func(*mvcc.Element) bool) {
	if r.keyExists {
		r.collection.Ascend(0, func(e *mvcc.Element) bool {
			r.stepMeter.chargeWalk(1)
			r.stepMeter.chargeName(e.Name)
			return fn(e)
		})
	}
}

func (r *SetReader) hasWriteOrder() bool {
	return r.showsWriteOrder && mvcc.Set.KeepsWriteOrder(r.Len())
}

func (r *SetReader) eachInWriteOrder(fn func(name []byte) bool) {
	var buf [mvcc.OrderedMembersMax]mvcc.Element
	list := buf[:0]
	r.collection.Ascend(0, func(e *mvcc.Element) bool {
		r.stepMeter.chargeWalk(2) // once for sorting
		r.stepMeter.chargeName(e.Name)
		list = append(list, *e)
		return true
	})
	mvcc.SortByRevision(list)
	for i := range list {
		if !fn(list[i].Name) {
			return
		}
	}
}

// inNumericalOrder calls fn with about n integers, until fn returns false. An integer has only one
// spelling, so it sorts numbers and spells them again. The names stay valid.
func inNumericalOrder(names iter.Seq[[]byte], n int, fn func(name []byte) bool) {
	numbers, textLen := make([]int64, 0, n), 0
	names(func(name []byte) bool {
		number, _ := ParseInt(name)
		numbers, textLen = append(numbers, number), textLen+len(name)
		return true
	})
	slices.Sort(numbers)
	text := make([]byte, 0, textLen)
	for _, number := range numbers {
		start := len(text)
		text = strconv.AppendInt(text, number, 10)
		if !fn(slices.Clip(text[start:])) {
			return
		}
	}
}

// Scan calls fn with about count members from the cursor on, and returns the next cursor, like
// mvcc.Collection's Scan. A set of integers is returned as a whole.
func (r *SetReader) Scan(cursor uint64, count int, fn func(name []byte)) (next uint64) {
	if !r.keyExists || r.allIntegers || cursor == 0 && count >= r.Len() && r.hasWriteOrder() {
		r.All(func(name []byte) bool {
			fn(name)
			return true
		})
		return 0
	}
	return r.collection.Scan(cursor, count, func(e *mvcc.Element) { fn(e.Name) })
}
