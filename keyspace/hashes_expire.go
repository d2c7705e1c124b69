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
func (h *HashWriter) deleteExpired(max int) int {
	n := min(h.countExpired(), max)
	for range n {
		first, _ := h.collection().ByDeadline.At(0)
		h.tx.storeTx.DeleteElement(h.item.KeyHandle, mvcc.Element{Name: first.Name})
	}
	if n > 0 {
		h.tx.space.ExpiredFieldCount += uint64(n)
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
	d := tx.storeTx.View().LastDeadline(it)
	return d != 0 && d <= tx.expiredUpToMillis
}

// deleteExpiredHash deletes a hash whose fields have all expired.
func (tx *Tx) deleteExpiredHash(ks mvcc.KeyspaceID, key []byte, it *mvcc.Item) {
	tx.space.ExpiredFieldCount += uint64(tx.storeTx.Collection(*it).Len())
	tx.storeTx.Delete(ks, key)
	tx.notifyKeyspace(ks, ClassHash, "hexpired", key)
	tx.notifyKeyspace(ks, ClassGeneric, "del", key)
}

// DeleteExpiredFields deletes at most max expired fields of the hash at key, or the key if all its
// fields have expired. It returns the number of fields that it deleted individually.
func (tx *Tx) DeleteExpiredFields(key []byte, max int) int {
	h, err := tx.elements(key, mvcc.Hash)
	if err != nil || !h.keyExists {
		return 0
	}
	return (&HashWriter{h}).deleteExpired(max)
}

// DueFields returns at most max keys of hashes with expired fields, in the same form as Due.
func (s *Space) DueFields(now int64, max int) []ExpiredKeys {
	return s.dueKeys(&s.fieldDeadlines.deadlineIndex, now, max)
}

// fieldDeadlineIndex indexes the hashes that have field deadlines, each by its earliest one.
//
//	HSET h a 1 b 2; HPEXPIREAT h 7000 FIELDS 1 a; HPEXPIREAT h 5000 FIELDS 1 b     h at 5000
//	HPERSIST h FIELDS 1 b                                                          h at 7000
//	RENAME h g                                                                     g at 7000
//
// The index is derived from the store: refresh reads a hash again after each change or rollback.
type fieldDeadlineIndex struct {
	deadlineIndex
	earliestByHash map[mvcc.KeyspaceID]map[mvcc.KeyHandle]int64
}

func newFieldDeadlines() fieldDeadlineIndex {
	return fieldDeadlineIndex{deadlineIndex: newDeadlines(), earliestByHash: map[mvcc.KeyspaceID]map[mvcc.KeyHandle]int64{}}
}

// refresh updates a key's entry from the store.
func (d *fieldDeadlineIndex) refresh(store *mvcc.Store, ks mvcc.KeyspaceID, ref mvcc.KeyHandle) {
	if ks == mvcc.StagingSpace {
		return
	}
	refs := d.earliestByHash[ks]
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
			refs = map[mvcc.KeyHandle]int64{}
			d.earliestByHash[ks] = refs
		}
		refs[ref] = is
		d.add(ks, is, ref)
	}
}

// drop forgets a keyspace.
func (d *fieldDeadlineIndex) drop(ks mvcc.KeyspaceID) {
	delete(d.queuesByKeyspace, ks)
	delete(d.earliestByHash, ks)
}

// refreshFieldDeadlines updates the index of field deadlines after a change or its rollback.
func (s *Space) refreshFieldDeadlines(c *mvcc.Change) {
	if c.OldAttrs.Type.HasElementDeadlines() || c.NewAttrs.Type.HasElementDeadlines() {
		s.fieldDeadlines.refresh(s.Store, c.Keyspace, c.KeyHandle)
	}
}

// countExpiredHashes returns how many keys of the view's database have not expired themselves, but
// have only expired fields.
func (v *View) countExpiredHashes() (n int) {
	q := v.space.fieldDeadlines.queuesByKeyspace[v.keyspace]
	if q == nil {
		return 0
	}
	limit := overdueMax
	if v.mayReadDisk {
		limit = math.MaxInt
	}
	q.Due(v.estimatedNowMillis, func(_ int64, ref mvcc.KeyHandle) bool {
		if _, it, ok := v.space.Store.ByRef(ref); ok && v.withinDeadline(it.KeyAttrs) && !v.notExpired(v.storeView.LastDeadline(it)) {
			n++
		}
		limit--
		return limit > 0
	})
	if limit == 0 {
		v.unmetNeed |= NeedLong
	}
	return n
}
