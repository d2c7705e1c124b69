package commit

import (
	"slices"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
)

// This file decides whether a write fits under the limits of its databases, and accounts for it
// until its outcome is known.

// DatabaseDemand is what a command or a transaction may add to a database that has a limit.
type DatabaseDemand struct {
	database      *limitedDatabase
	growth        databaseGrowth
	replacedBytes int64 // of the keys that it overwrites; counted only for large writes
	OnlyByScripts bool  // all of its commands are scripts, which may add nothing

	paddedLengths map[string]int64 // of the strings that its commands extend by an offset, by key
}

// Database returns the number of the database.
func (d *DatabaseDemand) Database() uint32 { return d.database.number }

// IsFull reports whether the database takes no more data at all, as of the last CheckDatabase.
func (d *DatabaseDemand) IsFull() bool { return d.database.isFull.Load() }

// LacksSource reports whether it would transfer a key that does not exist, or not yet.
func (d *DatabaseDemand) LacksSource() bool { return d.growth.knownBytes == 0 }

// replacedLookupBytesMin is the size from which a write is worth the lookup of what it replaces.
const replacedLookupBytesMin = 4 << 10

// AddDemand adds what a command may add when it runs in db. The list has each database once.
func (w *Writer) AddDemand(list []DatabaseDemand, db uint32, e *command.Spec, args [][]byte) []DatabaseDemand {
	target, grows := e.GrownDatabase(db, args)
	if !grows && !e.RunsScript() {
		return list
	}
	d := w.limitedDatabase(target)
	if d == nil {
		return list
	}
	i := slices.IndexFunc(list, func(demand DatabaseDemand) bool { return demand.database == d })
	if i < 0 {
		i, list = len(list), append(list, DatabaseDemand{database: d, OnlyByScripts: true})
	}
	growth, replaced := databaseGrowth{knownBytes: Growth(e, args)}, int64(0)
	switch padded := e.PaddedLength(args); {
	case padded >= replacedLookupBytesMin:
		growth.knownBytes += list[i].extendString(args[1], w.sizeOfKeys(db, args, []int{1}), padded)
	case e.TransfersKey():
		if growth.knownBytes = w.sizeOfKeys(db, args, []int{1}); growth.knownBytes == 0 {
			growth.unknownCount = 1
		}
	case e.StoreKind == nil:
		growth.unknownCount = 1
	case growth.knownBytes >= replacedLookupBytesMin && e.StoreKind(args) != command.SetsFields:
		replaced = w.sizeOfKeys(db, args, e.Keys.Positions(nil, args))
	}
	list[i].growth.add(growth, 1)
	list[i].replacedBytes += replaced
	list[i].OnlyByScripts = list[i].OnlyByScripts && e.RunsScript()
	return list
}

// extendString returns how many bytes it takes to pad a string to a length, beyond those that it
// has stored or that earlier commands of the transaction add.
func (d *DatabaseDemand) extendString(key []byte, storedBytes, length int64) int64 {
	added := length - max(storedBytes, d.paddedLengths[string(key)])
	if added <= 0 {
		return 0
	}
	if d.paddedLengths == nil {
		d.paddedLengths = map[string]int64{}
	}
	d.paddedLengths[string(key)] = length
	return added
}

// DemandOfBytes is AddDemand for a write whose size the caller knows.
func (w *Writer) DemandOfBytes(db uint32, bytes int64) []DatabaseDemand {
	if d := w.limitedDatabase(db); d != nil && bytes > 0 {
		return []DatabaseDemand{{database: d, growth: databaseGrowth{knownBytes: bytes}}}
	}
	return nil
}

func (w *Writer) sizeOfKeys(db uint32, args [][]byte, positions []int) (bytes int64) {
	defer w.machine.RUnlock()
	if !w.machine.RLock() {
		return 0
	}
	for _, at := range positions {
		bytes += w.machine.Space().KeySize(db, args[at])
	}
	return bytes
}

// CheckDatabase decides whether a write may run as far as one database is concerned.
func (w *Writer) CheckDatabase(demand *DatabaseDemand) AdmissionDecision {
	d := demand.database
	d.mu.Lock()
	defer d.mu.Unlock()
	w.measureDatabase(d)
	free, inFlight := d.limitBytes-d.protectedBytes, d.inFlightBytes()
	needed := demand.growth.knownBytes - demand.replacedBytes
	// A small write may cross the limit, so that a full database refuses all sizes alike. A value
	// that is about as large as the limit would evict all other keys, and then itself.
	fits := func(free int64) bool { return free >= 0 && needed <= max(free, d.window()) }
	switch {
	case !fits(free) || demand.growth.knownBytes > d.limitBytes-d.limitBytes/historyShare:
		return Refused
	case inFlight > 0 && inFlight >= min(d.inFlightMax(), free/2), !fits(free - inFlight - d.backgroundBytes):
		return MustWait
	}
	return Admitted
}

// AwaitDatabase calls wake once, on any goroutine, when a write that had to wait should be checked
// again. failed means that the writes it has waited for did not reach a quorum. isRepeat is for a
// write that has waited before.
func (w *Writer) AwaitDatabase(demand *DatabaseDemand, isRepeat bool, wake func(failed bool)) {
	d := demand.database
	d.mu.Lock()
	hasEnded := d.inFlight == databaseGrowth{} && d.backgroundBytes == 0
	switch {
	case hasEnded:
	case isRepeat:
		d.repeatedWaiters = append(d.repeatedWaiters, wake)
	default:
		d.newWaiters = append(d.newWaiters, wake)
	}
	if d.mu.Unlock(); hasEnded {
		wake(false)
	}
}

// unlockAndWake unlocks d.mu, and wakes all waiting writes.
func (d *limitedDatabase) unlockAndWake(failed bool) {
	waiters := append(d.repeatedWaiters, d.newWaiters...)
	d.repeatedWaiters, d.newWaiters = nil, nil
	d.mu.Unlock()
	for _, wake := range waiters {
		wake(failed)
	}
}

// OverfilledBySwap returns a database to which the exchange of two databases would bring more keys
// that cannot be evicted than its limit allows.
func (w *Writer) OverfilledBySwap(first, second uint32) (db uint32, found bool) {
	for _, pair := range [][2]uint32{{first, second}, {second, first}} {
		if d := w.limitedDatabase(pair[0]); d != nil && w.isOverfilledBy(d, pair[1]) {
			return d.number, true
		}
	}
	return 0, false
}

func (w *Writer) isOverfilledBy(d *limitedDatabase, source uint32) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	w.measureDatabase(d)
	defer w.machine.RUnlock()
	if !w.machine.RLock() {
		return false
	}
	size := w.machine.Space().Store.DatabaseSize(source)
	size.Database = d.number
	return w.machine.Space().ProtectedBytes(d.evictOptions, size) > max(d.limitBytes+d.window(), d.protectedBytes)
}

// databaseReservation is the part of a MemoryReservation for one database.
type databaseReservation struct {
	database     *limitedDatabase
	growth       databaseGrowth
	forecast     sizeForecast
	evictedKeys  []keyspace.EvictionVictim
	evictedBytes int64
}

// ReserveDatabases is Reserve for the limits of databases.
func (w *Writer) ReserveDatabases(c *MemoryReservation, demands []DatabaseDemand) *MemoryReservation {
	for i := range demands {
		d, growth := demands[i].database, demands[i].growth
		if c == nil {
			c = &MemoryReservation{}
			w.admission.openReservations.Add(1)
		}
		// Writes of one database usually follow each other. If it has several parts, that only
		// costs time.
		recent := c.databases[max(0, len(c.databases)-recentPartsMax):]
		if at := slices.IndexFunc(recent, func(r databaseReservation) bool { return r.database == d }); at >= 0 {
			recent[at].growth.add(growth, 1)
		} else {
			c.databases = append(c.databases, databaseReservation{database: d, growth: growth})
		}
		d.mu.Lock()
		d.inFlight.add(growth, 1)
		d.mu.Unlock()
	}
	return c
}

// recentPartsMax is among how many parts of a reservation ReserveDatabases looks for a database.
const recentPartsMax = 8

// release is called when the outcome of the writes is known.
func (r *databaseReservation) release(failed bool) {
	d := r.database
	d.mu.Lock()
	d.inFlight.add(r.growth, -1)
	d.evictor.Release(r.evictedKeys)
	d.evictingBytes -= r.evictedBytes
	if r.growth.unknownCount > 0 && !failed {
		d.lastForecast = r.forecast
	}
	d.unlockAndWake(failed)
}

// HoldDatabases sets space aside for a background request, until release is called. Unlike a
// reservation, it delays only the writes that might not fit next to it.
func HoldDatabases(demands []DatabaseDemand) (release func()) {
	demands = slices.Clone(demands)
	change := func(sign int64) {
		for _, demand := range demands {
			demand.database.mu.Lock()
			demand.database.backgroundBytes += sign * demand.growth.knownBytes
			demand.database.unlockAndWake(false)
		}
	}
	change(1)
	return func() { change(-1) }
}
