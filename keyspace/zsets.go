package keyspace

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/redoubt-db/redoubt/mvcc"
)

// A member of a sorted set is an element of that name whose value is its score. The store also
// ranks the members by score and then by name, in Collection.ByScore.
//
// Redis treats -0 and 0 as equal, so members with either are ordered by name. In its compact form
// it stores 0 for both. This program always stores 0.

// ErrScore means that the score is not a number, because infinities of both signs were added.
var ErrScore = errors.New("keyspace: score is not a number")

// ZSetWriter is a handle for changing the sorted set at a key.
type ZSetWriter struct{ collectionWriter }

// ZSet returns the sorted set at key, which may be absent; ErrWrongType if it is another type.
func (tx *Tx) ZSet(key []byte) (ZSetWriter, error) {
	e, err := tx.elements(key, mvcc.ZSet)
	return ZSetWriter{e}, err
}

// ScoredMember is a member and its score.
type ScoredMember struct {
	Name  []byte
	Score float64
}

func compareScored(a, b ScoredMember) int {
	if c := cmp.Compare(a.Score, b.Score); c != 0 {
		return c
	}
	return bytes.Compare(a.Name, b.Name)
}

// ZAddOptions say how Add treats new and existing members.
type ZAddOptions struct {
	OnlyNew, OnlyExisting     bool // only members that do not exist yet; only those that do
	OnlyIfGreater, OnlyIfLess bool // update an existing member only if its score increases; only if it decreases
	Increment                 bool // add the score to the current one
}

// ZAddResult is the result of Add.
type ZAddResult uint8

const (
	Refused   ZAddResult = iota + 1 // a condition did not hold
	Unchanged                       // the member already had this score
	Updated                         // the member has a new score
	Inserted                        // the member is new
)

// Add gives a member a score, and returns the score given. The error is ErrScore.
func (z *ZSetWriter) Add(m ScoredMember, o ZAddOptions) (result ZAddResult, score float64, err error) {
	old := z.lookup(m.Name)
	existed := old != nil
	switch {
	case existed && o.OnlyNew || !existed && o.OnlyExisting:
		return Refused, 0, nil
	case !existed:
		z.put(m)
		return Inserted, m.Score, nil
	}
	was := mvcc.Score(old.Value)
	if o.Increment {
		m.Score += was
	}
	switch {
	case math.IsNaN(m.Score):
		return Refused, 0, ErrScore
	case o.OnlyIfGreater && m.Score <= was || o.OnlyIfLess && m.Score >= was:
		return Refused, 0, nil
	case m.Score == was:
		return Unchanged, m.Score, nil
	}
	z.collectionWriter.put(scoredElement(m, new([8]byte)))
	return Updated, m.Score, nil
}

// put adds a new member. It also notes if the set has become too large for the compact form.
func (z *ZSetWriter) put(m ScoredMember) {
	limits := &z.tx.space.listpackLimits
	if int64(z.Len()) >= limits.zsetEntriesMax || int64(len(m.Name)) > limits.zsetValueBytesMax {
		z.markLarge()
	}
	z.collectionWriter.put(scoredElement(m, new([8]byte)))
}

// scoredElement returns the element of a member. Its value is stored in buf.
func scoredElement(m ScoredMember, buf *[8]byte) mvcc.Element {
	*buf = mvcc.ScoreBytes(withoutSignOfZero(m.Score))
	return mvcc.Element{Name: m.Name, Value: buf[:]}
}

func withoutSignOfZero(score float64) float64 {
	if score == 0 {
		return 0
	}
	return score
}

// Remove removes a member. It returns false if there is none of that name.
func (z *ZSetWriter) Remove(name []byte) bool { return z.remove(mvcc.Element{Name: name}) }

// RemoveRanks removes the members from rank from up to, but not including, rank to. It returns how
// many.
func (z *ZSetWriter) RemoveRanks(from, to int) int {
	if from >= to {
		return 0
	}
	if from == 0 && to == z.Len() {
		z.deleteKey()
		return to
	}
	if z.tx.storeTx.IsBulkChange(to-from) && z.tx.storeTx.RemoveRanks(&z.item, from, to) {
		return to - from
	}
	z.Reserve(to - from)
	for range to - from {
		m, _ := z.collection().ByScore.At(from)
		z.remove(m)
	}
	return to - from
}

// Pop removes n members, or all if there are fewer, beginning with the lowest score, or with the
// highest. The names are valid until the request ends.
func (z *ZSetWriter) Pop(n int, highest bool) []ScoredMember {
	n = min(n, z.Len())
	if n == 0 {
		return nil
	}
	// several of the highest are removed in ascending order
	if z.tx.expectPops(n); n < z.Len() && (!highest || n == 1) && !z.tx.storeTx.IsBulkChange(n) {
		z.Reserve(n)
		list := make([]ScoredMember, n)
		for i := range list {
			e := z.tx.storeTx.PopScored(&z.item, highest)
			list[i] = ScoredMember{e.Name, mvcc.Score(e.Value)}
		}
		return list
	}
	from, to := 0, n
	if highest {
		from, to = z.Len()-n, z.Len()
	}
	list := make([]ScoredMember, 0, n)
	names := arenaFor(n)
	z.collection().ByScore.Ascend(from, func(e *mvcc.Element) bool {
		list = append(list, ScoredMember{names.copy(e.Name), mvcc.MajorScore(e.OrderKey)})
		return len(list) < n
	})
	if highest {
		slices.Reverse(list)
	}
	z.RemoveRanks(from, to)
	return list
}

// Collection returns the current members. The key must exist, and the result is valid until the
// next change.
func (z *ZSetWriter) Collection() mvcc.Collection { return z.collection() }

// StoreZSet replaces the value of key by a sorted set of those members, and raises the event.
// Without members, it deletes the key. The names must be different. It copies them first, since
// they may alias the old value, and may reorder the list. It returns the number of members.
func (tx *Tx) StoreZSet(key []byte, members []ScoredMember, event string) int {
	if len(members) == 0 {
		if tx.Delete(key) {
			tx.Notify(ClassGeneric, "del", key)
		}
		return 0
	}
	limits := &tx.space.listpackLimits
	names, many := arenaFor(len(members)), tx.storeTx.IsBulkChange(len(members))
	compact := int64(len(members)) <= limits.zsetEntriesMax
	for i := range members {
		if !many { // no copy is needed on a scratch store, which never frees a replaced value
			members[i].Name = names.copy(members[i].Name)
		}
		compact = compact && int64(len(members[i].Name)) <= limits.zsetValueBytesMax
	}
	tx.beginStore(len(members))
	e := tx.newElements(key, mvcc.ZSet)
	e.create(hintFor(compact))
	if many {
		e.fillScores(members)
	} else {
		buf := new([8]byte)
		for _, m := range members {
			e.put(scoredElement(m, buf))
		}
	}
	tx.Notify(ClassZSet, event, key)
	return e.Len()
}

// fillScores is put for all members of a large sorted set on a scratch store.
func (w *collectionWriter) fillScores(members []ScoredMember) {
	slices.SortFunc(members, compareScored)
	w.tx.storeTx.FillScores(&w.item, func(yield func(*mvcc.Element) bool) {
		var el mvcc.Element
		for _, m := range members {
			w.tx.stepMeter.budget.deferSteps(stepsPerStoredElement)
			w.tx.countElement(len(m.Name) + len(mvcc.ScoreBytes(0)))
			el.OrderKey, el.Name = mvcc.ScoreMajor(withoutSignOfZero(m.Score)), m.Name
			if !yield(&el) {
				return
			}
		}
	})
}

// arenaFor returns an arena for n names of usual length. For a few names it takes little memory.
func arenaFor(n int) byteArena { return byteArena{make([]byte, 0, min(32*n, arenaBlock))} }

// IsCompactEncoded reports whether Redis would store the collection at key in its compact form. A
// scan returns such a collection as a whole.
func (v *View) IsCompactEncoded(key []byte) bool {
	it, ok := v.FindUncounted(key)
	return ok && it.EncodingHint == HintCompact
}
