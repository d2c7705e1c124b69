package slot

import (
	"slices"
	"strconv"
	"strings"
)

// A cluster may divide only some of its databases. All keys of the others count as one extra slot,
// which belongs to the first shard and never moves. So the rule that a request stays in one slot
// allows any keys of whole databases together, and none of them with a key of a divided one.

// Whole is the slot of all keys in databases that are not divided. Neither a Set nor Spans have it.
const Whole = Count

// HasWhole reports whether only some databases are divided. The table may be nil.
func (t *Table) HasWhole() bool { return t != nil && len(t.DividedDatabases) > 0 }

// IsWhole reports whether the first shard has all keys of a database. It is false for a nil table.
func (t *Table) IsWhole(db uint32) bool {
	return t.HasWhole() && !slices.Contains(t.DividedDatabases, db)
}

// SlotOf returns the slot of a key in a database, which may be Whole. The table may be nil.
func (t *Table) SlotOf(db uint32, key []byte) int {
	if t.IsWhole(db) {
		return Whole
	}
	return Of(key)
}

// SpanOf is Spans.At for a slot that may be Whole.
func (t *Table) SpanOf(n int) Span {
	if n == Whole {
		return Span{Last: Whole, Owner: t.First()}
	}
	return *t.Spans.At(n)
}

// ForeignIn is Foreign for the keys of one database.
func (t *Table) ForeignIn(db uint32) *Set {
	if t.IsWhole(db) {
		return nil
	}
	return t.Foreign()
}

// ParseDatabases returns the sorted, distinct numbers in a valid value of shard-databases.
func ParseDatabases(text string) (databases []uint32) {
	for word := range strings.SplitSeq(text, ",") {
		if db, err := strconv.ParseUint(word, 10, 32); err == nil {
			databases = append(databases, uint32(db))
		}
	}
	slices.Sort(databases)
	return slices.Compact(databases)
}

// FormatDatabases is the inverse of ParseDatabases.
func FormatDatabases(databases []uint32) string {
	words := make([]string, len(databases))
	for i, db := range databases {
		words[i] = strconv.FormatUint(uint64(db), 10)
	}
	return strings.Join(words, ",")
}
