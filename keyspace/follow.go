package keyspace

// A group can follow a Redis server, which sends it every change. Only that server decides when a key has expired, and it sends a DEL then.
// Until then its commands may need the key: it may run INCR on a key that has expired by our clock, but not by its own, and go on from the
// old value. So requests from that server leave such keys as they are. Readers do not see them.

// Follow marks the request as one from the followed server: no key and no field expires in it.
func (tx *Tx) Follow() { tx.passed, tx.overdue, tx.readOnly = 0, false, false }

// follows reports whether Follow was called.
func (tx *Tx) follows() bool { return tx.passed == 0 }

// Passed reports whether a deadline has passed.
func (tx *Tx) Passed(deadline int64) bool { return deadline <= tx.passed }

// SetReadOnly forbids the request to write. Commands that write are refused before they run, so this matters to scripts only.
func (tx *Tx) SetReadOnly() { tx.readOnly = true }

// ReadOnly reports whether scripts may not write.
func (tx *Tx) ReadOnly() bool { return tx.readOnly }

// Vacant reports whether the group has nothing that would be replaced when it begins to follow: no key in any database, not even an expired
// one, and no function.
func (tx *Tx) Vacant() bool {
	view := tx.mv.View()
	for _, b := range view.Databases() {
		if view.Len(b.Keyspace) > 0 {
			return false
		}
	}
	return len(tx.Libraries()) == 0
}

// Vacate deletes everything that is replaced when the group begins to follow.
func (tx *Tx) Vacate() {
	tx.FlushAll()
	tx.FlushLibraries()
}
