package keyspace

import (
	"math"

	"github.com/redoubt-db/redoubt/mvcc"
)

// expiredFieldsPerWrite is how many expired fields a write to a hash also deletes, which takes a
// millisecond or two at most. If a hash has more, the leader proposes deleting the rest in steps.
const expiredFieldsPerWrite = 500

// deleteExpired deletes at most max expired fields, the earliest first, and returns how many. At
// least one field must be live.
func (h *Hash) deleteExpired(max int) int {
	n := min(h.countExpired(), max)
	for range n {
		first, _ := h.collection().Deadlines.At(0)
		h.tx.mv.DeleteElement(h.it.Ref, mvcc.Element{Name: first.Name})
	}
	if n > 0 {
		h.tx.Notify(ClassHash, "hexpired", h.key)
	}
	return n
}

// allFieldsExpired reports whether the item is a hash whose fields have all expired. The key then
// counts as expired too, whatever its own deadline.
func (tx *Tx) allFieldsExpired(it mvcc.Item) bool {
	if !it.Type.HasElementDeadlines() {
		return false
	}
	d := tx.mv.View().LastDeadline(it)
	return d != 0 && d <= tx.expiryTime
}

// deleteExpiredHash deletes a hash whose fields have all expired.
func (tx *Tx) deleteExpiredHash(ks mvcc.Keyspace, key []byte) {
	tx.mv.Delete(ks, key)
	tx.notifyKeyspace(ks, ClassHash, "hexpired", key)
	tx.notifyKeyspace(ks, ClassGeneric, "del", key)
}

// DeleteExpiredFields deletes at most max expired fields of the hash at key, or the key if all its
// fields have expired. It returns the number of fields that it deleted individually.
func (tx *Tx) DeleteExpiredFields(key []byte, max int) int {
	h, err := tx.elements(key, mvcc.Hash)
	if err != nil || !h.live {
		return 0
	}
	return (&Hash{h}).deleteExpired(max)
}

// DueFields returns at most max keys of hashes with expired fields, in the same form as Due.
func (s *Space) DueFields(now int64, max int) []DueKeys {
	return s.dueKeys(&s.fieldDeadlines.deadlines, now, max)
}

// fieldDeadlines indexes the hashes that have field deadlines, each by its earliest one.
//
//	HSET h a 1 b 2; HPEXPIREAT h 7000 FIELDS 1 a; HPEXPIREAT h 5000 FIELDS 1 b     h at 5000
//	HPERSIST h FIELDS 1 b                                                          h at 7000
//	RENAME h g                                                                     g at 7000
//
// The index is derived from the store: refresh reads a hash again after each change or rollback.
type fieldDeadlines struct {
	deadlines
	at map[mvcc.Keyspace]map[mvcc.Ref]int64
}

func newFieldDeadlines() fieldDeadlines {
	return fieldDeadlines{deadlines: newDeadlines(), at: map[mvcc.Keyspace]map[mvcc.Ref]int64{}}
}

// refresh updates a key's entry from the store.
func (d *fieldDeadlines) refresh(store *mvcc.Store, ks mvcc.Keyspace, ref mvcc.Ref) {
	if ks == mvcc.StagingSpace {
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

// refreshFieldDeadlines updates the index of field deadlines after a change or its rollback.
func (s *Space) refreshFieldDeadlines(c *mvcc.Change) {
	if c.Old.Type.HasElementDeadlines() || c.New.Type.HasElementDeadlines() {
		s.fieldDeadlines.refresh(s.Store, c.Keyspace, c.Ref)
	}
}

// countExpiredHashes returns how many keys of the view's database have not expired themselves, but
// have only expired fields.
func (v *View) countExpiredHashes() (n int) {
	q := v.space.fieldDeadlines.queues[v.ks]
	if q == nil {
		return 0
	}
	limit := overdueMax
	if v.mayLoad {
		limit = math.MaxInt
	}
	q.Due(v.estimate, func(_ int64, ref mvcc.Ref) bool {
		if _, it, ok := v.space.Store.ByRef(ref); ok && v.withinDeadline(it.Attr) && !v.notExpired(v.mv.LastDeadline(it)) {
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
