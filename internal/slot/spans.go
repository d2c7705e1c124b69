package slot

import (
	"iter"
	"slices"
)

// Span is a range of slots that have the same owner. It begins after the previous span.
type Span struct {
	Last  int    `json:"last"`
	Owner uint64 `json:"owner"`
	Epoch uint64 `json:"epoch"`          // increases whenever the slots get a new owner, so the higher one is newer
	Since uint64 `json:"since,omitzero"` // only in the owner's own table: its revision when it acquired the slots
}

// Spans cover all slots, in order. A list is immutable: a change creates a new one.
type Spans []Span

// At returns the span of a slot.
func (list Spans) At(n int) *Span {
	i, _ := slices.BinarySearchFunc(list, n, func(s Span, n int) int { return s.Last - n })
	return &list[i]
}

// All yields each span with its first slot.
func (list Spans) All() iter.Seq2[int, Span] {
	return func(yield func(int, Span) bool) {
		first := 0
		for _, s := range list {
			if !yield(first, s) {
				return
			}
			first = s.Last + 1
		}
	}
}

// Of returns the slots of a shard.
func (list Spans) Of(owner uint64) (slots Set) {
	for first, s := range list.All() {
		if s.Owner == owner {
			slots.AddRange(first, s.Last)
		}
	}
	return slots
}

// Epoch returns the highest epoch of some slots.
func (list Spans) Epoch(slots Set) (epoch uint64) {
	for first, last := range slots.Ranges() {
		for first <= last {
			s := list.At(first)
			epoch, first = max(epoch, s.Epoch), s.Last+1
		}
	}
	return epoch
}

// Merge returns, for each slot, the newer entry of the two lists.
func (list Spans) Merge(other Spans) (merged Spans) {
	for len(list) > 0 {
		s := list[0]
		if o := other[0]; o.Epoch > s.Epoch {
			s = Span{Owner: o.Owner, Epoch: o.Epoch}
		}
		s.Last = min(list[0].Last, other[0].Last)
		if list[0].Last == s.Last {
			list = list[1:]
		}
		if other[0].Last == s.Last {
			other = other[1:]
		}
		merged = merged.extend(s)
	}
	return merged
}

// assign returns a list in which the given slots have the owner, epoch and revision of to.
func (list Spans) assign(slots Set, to Span) (changed Spans) {
	for n := 0; n < Count; {
		s := *list.At(n)
		last := min(s.Last, slots.runEnd(n))
		if slots.Has(n) {
			s = to
		}
		s.Last, n = last, last+1
		changed = changed.extend(s)
	}
	return changed
}

// extend appends a span, or merges it into the last one if they differ only in their range.
func (list Spans) extend(s Span) Spans {
	if n := len(list) - 1; n >= 0 && s == (Span{s.Last, list[n].Owner, list[n].Epoch, list[n].Since}) {
		list = list[:n]
	}
	return append(list, s)
}

func (list Spans) valid() bool {
	for first, s := range list.All() {
		if s.Last < first || s.Last >= Count {
			return false
		}
	}
	return len(list) > 0 && list[len(list)-1].Last == Count-1
}
