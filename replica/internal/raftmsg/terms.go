package raftmsg

import (
	"cmp"
	"slices"
)

// Terms holds the terms of a log's entries as runs, in ascending order. The last run has no end.
//
//	entries 5 to 9 with the terms 2 2 2 4 4 are [{5 2} {8 4}]
type Terms []TermRun

// TermRun is the first of consecutive entries with one term.
type TermRun struct{ Index, Term uint64 }

// count returns the number of runs that begin at index or before it.
func (t Terms) count(index uint64) int {
	n, found := slices.BinarySearchFunc(t, index, func(r TermRun, index uint64) int { return cmp.Compare(r.Index, index) })
	if found {
		n++
	}
	return n
}

// At returns the term of an entry, or 0 if it precedes the first run.
func (t Terms) At(index uint64) uint64 {
	if n := t.count(index); n > 0 {
		return t[n-1].Term
	}
	return 0
}

// Append adds the entry after the last one.
func (t *Terms) Append(index, term uint64) {
	if n := len(*t); n == 0 || (*t)[n-1].Term != term {
		*t = append(*t, TermRun{index, term})
	}
}

// Truncate forgets the entries after last.
func (t *Terms) Truncate(last uint64) { *t = (*t)[:t.count(last)] }

// Trim forgets the runs that end before first.
func (t *Terms) Trim(first uint64) { *t = slices.Delete(*t, 0, max(t.count(first), 1)-1) }
