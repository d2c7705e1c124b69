package keyspace

import (
	"math"

	"github.com/redoubt-db/redoubt/mvcc"
)

// dueFieldsPerWrite is how many due fields a change of a hash deletes in addition, which takes a millisecond or two at most. If a hash has
// more of them, the leader proposes to delete the others in steps.
const dueFieldsPerWrite = 500

// endDue deletes at most max due fields, the earliest first, and returns how many. At least one field must be live.
func (h *Hash) endDue(max int) int {
	n := min(h.due(), max)
	for range n {
		first, _ := h.now().Due.At(0)
		h.tx.mv.DeleteElement(h.it.Ref, mvcc.Element{Name: first.Name})
	}
	if n > 0 {
		h.tx.Notify(ClassHash, "hexpired", h.key)
	}
	return n
}

// hollow reports whether all fields of a hash are due. Then the key is due too, whatever its own deadline.
func (tx *Tx) hollow(it mvcc.Item) bool {
	if it.Type != mvcc.Hash {
		return false
	}
	d := tx.mv.View().LastDeadline(it)
	return d != 0 && d <= tx.passed
}

// endHollow deletes a key whose fields are all due.
func (tx *Tx) endHollow(ks mvcc.Keyspace, key []byte) {
	tx.mv.Delete(ks, key)
	tx.notifyOf(ks, ClassHash, "hexpired", key)
	tx.notifyOf(ks, ClassGeneric, "del", key)
}

// EndDueFields deletes at most max due fields of the hash at key, or the key if all its fields are due. It returns how many.
func (tx *Tx) EndDueFields(key []byte, max int) int {
	h, err := tx.elements(key, mvcc.Hash)
	if err != nil || !h.live {
		return 0
	}
	return (&Hash{h}).endDue(max)
}

// DueFields returns at most max keys of hashes with due fields, in the form of Due.
func (s *Space) DueFields(now int64, max int) []DueKeys {
	return s.dueKeys(&s.fields.deadlines, now, max)
}

// fieldDeadlines holds the hashes that have fields with a deadline, each at the earliest one.
//
//	HSET h a 1 b 2; HPEXPIREAT h 7000 FIELDS 1 a; HPEXPIREAT h 5000 FIELDS 1 b     h at 5000
//	HPERSIST h FIELDS 1 b                                                          h at 7000
//	RENAME h g                                                                     g at 7000
//
// They follow from the store's content: after each change of a hash, done or undone, follow looks at it again.
type fieldDeadlines struct {
	deadlines
	at map[mvcc.Keyspace]map[mvcc.Ref]int64
}

func newFieldDeadlines() fieldDeadlines {
	return fieldDeadlines{deadlines: newDeadlines(), at: map[mvcc.Keyspace]map[mvcc.Ref]int64{}}
}

// follow updates a key's entry from the store.
func (d *fieldDeadlines) follow(store *mvcc.Store, ks mvcc.Keyspace, ref mvcc.Ref) {
	if ks == mvcc.DraftSpace {
		return
	}
	refs := d.at[ks]
	is, was := store.FirstDeadline(ref), refs[ref]
	if is == was {
		return
	}
	if was != 0 {
		d.remove(ks, was, ref)
		delete(refs, ref)
	}
	if is != 0 {
		if refs == nil {
			refs = map[mvcc.Ref]int64{}
			d.at[ks] = refs
		}
		refs[ref] = is
		d.add(ks, is, ref)
	}
}

// drop forgets a keyspace.
func (d *fieldDeadlines) drop(ks mvcc.Keyspace) {
	delete(d.queues, ks)
	delete(d.at, ks)
}

// followFields updates the deadlines of fields after a change, done or undone.
func (s *Space) followFields(c *mvcc.Change) {
	if c.Old.Type == mvcc.Hash || c.New.Type == mvcc.Hash {
		s.fields.follow(s.Store, c.Keyspace, c.Ref)
	}
}

// hollow returns how many keys of the view's database are within their own deadline while all their fields are past theirs.
func (v *View) hollow() (n int) {
	q := v.space.fields.queues[v.ks]
	if q == nil {
		return 0
	}
	limit := overdueMax
	if v.mayLoad {
		limit = math.MaxInt
	}
	q.Due(v.estimate, func(_ int64, ref mvcc.Ref) bool {
		if _, it, ok := v.space.Store.ByRef(ref); ok && v.within(it.Attr) && !v.before(v.mv.LastDeadline(it)) {
			n++
		}
		limit--
		return limit > 0
	})
	if limit == 0 {
		v.need |= NeedLong
	}
	return n
}
