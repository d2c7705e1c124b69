package sm

import "github.com/redoubt-db/redoubt/mvcc"

// prefetcher holds the buffers of batchExecutor.prefetch.
type prefetcher struct {
	mvcc.Prefetcher
	keys [mvcc.PrefetchMax][]byte
}

// skipToCommand skips the bytes before a request's command. It returns false if the request has
// several commands.
func (d *decoder) skipToCommand() bool {
	kind, _ := d.kind()
	if kind == requestChainFirst || kind == requestChainNext {
		kind = d.byte()
	}
	switch d.skipFootprint(kind) {
	case requestCommand:
		return true
	case requestAttempt:
		d.uvarint()
		d.uvarint()
		return d.byte() == requestCommand
	case requestFromSource:
		_, _, _, _, ops := d.sourceRequestHead()
		return ops == 1 && d.byte() == opCommand
	}
	return false
}

// prefetch loads the first keys of the next requests into the CPU cache, as many as mvcc takes at
// once. It stops at a MULTI block and at a different database. It ignores damaged bytes, since
// request will detect them.
func (e *batchExecutor) prefetch(left int) {
	p, d := &e.prefetcher, e.decoder
	n, database := 0, uint32(0)
	for range min(left, len(p.keys)) {
		if d.malformed || !d.skipToCommand() {
			break
		}
		db, key := d.firstKey()
		if d.malformed || key == nil || n > 0 && db != database {
			break
		}
		if n == 0 || string(key) != string(p.keys[n-1]) {
			database, p.keys[n] = db, key
			n++
		}
	}
	if n > 1 {
		view := e.space.Store.View()
		view.PrefetchWrites(&p.Prefetcher, view.Keyspace(database), p.keys[:n])
	}
	clear(p.keys[:n])
}
