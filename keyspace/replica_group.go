package keyspace

// A replica group replicates from a source, such as a Redis server, which sends it every change.
// Only the source decides when a key has expired, and it then sends a DEL. Until then its commands
// may need the key: it may run INCR on a key that has expired by our clock but not by its own, and
// continue from the old value. Therefore requests from the source never expire keys. Readers still
// do not see expired keys.

// MarkFromSource marks the request as coming from the replication source: no key or field expires
// in it.
func (tx *Tx) MarkFromSource() {
	tx.expiredUpToMillis = 0
	tx.mayHaveExpired = false
	tx.readOnly = false
}

// fromSource reports whether MarkFromSource was called.
func (tx *Tx) fromSource() bool { return tx.expiredUpToMillis == 0 }

// DeadlinePassed reports whether a deadline has passed.
func (tx *Tx) DeadlinePassed(deadline int64) bool { return deadline <= tx.expiredUpToMillis }

// SetReadOnly forbids the request to write. Commands that write are refused before they run, so
// this matters to scripts only.
func (tx *Tx) SetReadOnly() { tx.readOnly = true }

// ReadOnly reports whether scripts may not write.
func (tx *Tx) ReadOnly() bool { return tx.readOnly }

// HasNoData reports whether the group has nothing that becoming a replica group would replace: no
// key in any database, not even an expired one, no function and no index.
func (tx *Tx) HasNoData() bool {
	view := tx.storeTx.View()
	for _, b := range view.Databases() {
		if view.Len(b.Keyspace) > 0 {
			return false
		}
	}
	return len(tx.Libraries()) == 0 && (len(tx.Indexes()) == 0 || !tx.OwnsIndexes())
}

// DeleteAllData deletes everything that is replaced when the group becomes a replica group.
func (tx *Tx) DeleteAllData() {
	tx.FlushAll()
	tx.FlushLibraries()
}
