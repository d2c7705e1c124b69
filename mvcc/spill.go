package mvcc

// A change takes several hundred bytes in its transaction, for its row, its undo and its entry in
// Changes. A transaction with millions of changes that will never be rolled back frees these as it
// goes. It still takes one revision, and readers see none of it before its end.

// Spill hands the rows so far to the batch. Their changes leave Changes and cannot be undone any
// more, so earlier marks are invalid. Superseded strings are freed. All members have to spill at
// the same changes, since the chain hash depends on it. The transaction must not patch a string
// afterwards.
func (tx *Tx) Spill() {
	if len(tx.pendingRows) > 0 {
		tx.write()
	}
	tx.recountChanged()
	tx.forgetUndo()
	allowance, unlisted := tx.allowance, tx.unlistedChangeCount+uint32(len(tx.changes))
	tx.savedElementBuf = nil // the reply of a pop refers to it
	tx.reset()
	tx.allowance, tx.unlistedChangeCount = allowance, unlisted
}
