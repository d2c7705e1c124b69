package commit

import (
	"math/rand/v2"

	"github.com/redoubt-db/redoubt/keyspace"
)

// This file evicts the keys of databases that are at their own limits.

const (
	// databaseMarginBytes is freed in advance in a small database, but at most a window. So several
	// writes share the cost of one selection.
	databaseMarginBytes = 8 << 10

	// excessKeysPerEntry is how many keys the leader evicts at a time without a write. The writes
	// of all other databases may have to wait for them.
	excessKeysPerEntry = 250
)

// planDatabaseEvictions chooses the victims for the writes of a reservation. It evicts at most
// twice what is in flight, so that no write pays for a lowered limit.
func (w *Writer) planDatabaseEvictions(c *MemoryReservation) {
	for i := range c.databases {
		r := &c.databases[i]
		d := r.database
		d.mu.Lock()
		w.measureDatabase(d)
		wanted := min(d.usedBytes-d.limitBytes+min(d.inFlight.knownBytes, d.inFlightMax()), 2*d.inFlightBytes())
		if needed := wanted - d.evictingBytes; needed > 0 {
			margin := max(d.limitBytes/marginShare, min(databaseMarginBytes, d.window()))
			w.chooseVictims(r, needed+margin, evictPerIteration)
		}
		r.forecast = sizeForecast{d.usedBytes + d.inFlight.knownBytes - d.evictingBytes, d.inFlight.unknownCount}
		d.mu.Unlock()
	}
}

// planExcessEvictions chooses some victims in the databases that exceed their limits.
func (w *Writer) planExcessEvictions(c *MemoryReservation) {
	table := w.databases.table.Load()
	if table == nil {
		return
	}
	keysLeft := excessKeysPerEntry
	for n := 0; n < len(table.inOrder) && keysLeft > 0; n++ {
		d := table.next(&w.databases.evictCursor)
		d.mu.Lock()
		if excess := w.unattendedExcess(d); excess > 0 {
			r := databaseReservation{database: d}
			if w.chooseVictims(&r, excess, keysLeft); len(r.evictedKeys) > 0 {
				c.databases, keysLeft = append(c.databases, r), keysLeft-len(r.evictedKeys)
			}
		}
		d.mu.Unlock()
	}
	if len(c.databases) > 0 {
		w.CountGarbage() // maintenance does not get that far while it evicts
	}
}

// unattendedExcess returns by how much a database exceeds its limit, as far as evictions can help
// and this node's writes will not cause them anyway. The caller holds d.mu.
func (w *Writer) unattendedExcess(d *limitedDatabase) int64 {
	w.measureDatabase(d)
	excess := d.usedBytes - max(d.limitBytes, d.protectedBytes) - d.evictingBytes
	if d.inFlight.knownBytes > 0 {
		excess -= d.inFlightMax()
	}
	return excess
}

// databaseEvictionDue reports whether one of the next databases exceeds its limit by more than
// writes evict.
func (w *Writer) databaseEvictionDue() (due bool) {
	table := w.databases.table.Load()
	if table == nil || !w.replica.Leader().IsSelf {
		return false
	}
	for range min(len(table.inOrder), surveyedPerBatch) {
		d := table.next(&w.databases.surveyCursor)
		d.mu.Lock()
		due = due || w.unattendedExcess(d) > d.inFlightMax()
		d.mu.Unlock()
	}
	return due
}

// chooseVictims sets the victims of r. The caller holds the mutex of its database.
func (w *Writer) chooseVictims(r *databaseReservation, bytes int64, keysMax int) {
	d := r.database
	options := d.evictOptions
	options.NowMillis, options.RandomSeed = w.clock.Estimate(), rand.Uint64()
	options.BytesToFree, options.KeysMax = bytes, keysMax
	if w.machine.RLock() {
		r.evictedKeys = d.evictor.ChooseIn(w.machine.Space(), options, d.number)
	}
	w.machine.RUnlock()
	r.evictedBytes = sizeOfVictims(r.evictedKeys)
	d.evictingBytes += r.evictedBytes
}

func sizeOfVictims(victims []keyspace.EvictionVictim) (bytes int64) {
	for i := range victims {
		bytes += victims[i].SizeBytes
	}
	return bytes
}
