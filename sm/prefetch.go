package sm

import "github.com/redoubt-db/redoubt/mvcc"

// prefetcher holds the buffers of execution.prefetch.
type prefetcher struct {
	mvcc.Prefetcher
	keys [mvcc.PrefetchMax][]byte
}

// begins skips the bytes in front of a request's command. It returns false if the request has several.
func (d *decoder) begins() bool {
	kind, _ := d.kind()
	if kind == requestChainFirst || kind == requestChainNext {
		kind = d.byte()
	}
	switch kind {
	case requestCommand:
		return true
	case requestTrial:
		d.uvarint()
		d.uvarint()
		return d.byte() == requestCommand
	case requestFollowed:
		_, _, _, _, ops := d.followedHead()
		return ops == 1 && d.byte() == opCommand
	}
	return false
}

// prefetch has the first keys of the next requests fetched into the processor's cache, as many as mvcc takes at once. It stops at a MULTI and at another
// database. It ignores damaged bytes, since request will find them.
func (x *execution) prefetch(left int) {
	p, d := &x.ahead, x.d
	n, database := 0, uint32(0)
	for range min(left, len(p.keys)) {
		if d.bad || !d.begins() {
			break
		}
		db, key := d.firstKey()
		if d.bad || key == nil || n > 0 && db != database {
			break
		}
		if n == 0 || string(key) != string(p.keys[n-1]) {
			database, p.keys[n] = db, key
			n++
		}
	}
	if n > 1 {
		view := x.space.Store.View()
		view.PrefetchWrites(&p.Prefetcher, view.Keyspace(database), p.keys[:n])
	}
	clear(p.keys[:n])
}
