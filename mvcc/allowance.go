package mvcc

import "errors"

// A transaction panics with ErrAllowance if a change would exceed its ByteAllowance. No part of
// that change has been made at that point, so Rollback to any mark works.
var ErrAllowance = errors.New("mvcc: request makes more than it may")

// changeCost is charged for each change, in addition to the lengths of its name and value. It
// represents the memory that the change uses while the request is applied, and afterwards. Whether
// a request in the log succeeds depends on it, so it must never change.
const changeCost = 1024

// ByteAllowance limits how much one request writes, in bytes. It counts lengths and numbers of
// changes, which are the same on every replica, rather than the memory in use.
type ByteAllowance struct {
	remainingBytes int64
	withheldBytes  int64 // the amount by which LimitAttempt lowered remainingBytes

	onCheckpoint         func(bytes int) // see SetCheckpoint; may be nil
	bytesSinceCheckpoint int             // bytes since the last call of onCheckpoint
}

// checkpointBytes is the distance between two checkpoints: about a thousand changes. It determines
// where a transaction spills, so it must never change.
const checkpointBytes = 1 << 20

// SetCheckpoint arranges for fn to be called after each megabyte charged. fn receives the size of
// the change that is about to be made, and may panic as Charge does.
func (a *ByteAllowance) SetCheckpoint(fn func(bytes int)) { a.onCheckpoint = fn }

// NoteAllocation records n bytes that count toward the next checkpoint, but not against the
// allowance.
func (a *ByteAllowance) NoteAllocation(n int) {
	if a == nil || a.onCheckpoint == nil {
		return
	}
	a.bytesSinceCheckpoint += n
	if a.bytesSinceCheckpoint >= checkpointBytes {
		a.bytesSinceCheckpoint = 0
		a.onCheckpoint(n)
	}
}

// NewAllowance returns an allowance of the given number of bytes.
func NewAllowance(bytes int64) ByteAllowance { return ByteAllowance{remainingBytes: bytes} }

// LimitAttempt lowers the allowance for a bounded attempt, to about the given number of changes of
// small elements.
func (a *ByteAllowance) LimitAttempt(changes int64) {
	if limit := changes * (changeCost + bytesPerWeight); limit < a.remainingBytes {
		a.remainingBytes, a.withheldBytes = limit, a.remainingBytes-limit
	}
}

// AttemptExceeded reports whether more was charged than LimitAttempt allowed.
func (a *ByteAllowance) AttemptExceeded() bool { return a.withheldBytes > 0 && a.remainingBytes < 0 }

// expect aborts a bounded attempt early if the given number of changes would exceed its limit.
func (a *ByteAllowance) expect(changes int) {
	if a.withheldBytes > 0 {
		a.Require(changes)
	}
}

// Require panics as Charge does if the given number of changes would exceed the allowance. A nil
// ByteAllowance is unlimited.
func (a *ByteAllowance) Require(changes int) {
	if a != nil && int64(changes)*changeCost > a.remainingBytes {
		a.remainingBytes = -1
		panic(ErrAllowance)
	}
}

// Remaining returns how many bytes are left, ignoring the limit of a bounded attempt.
func (a *ByteAllowance) Remaining() int64 { return max(a.remainingBytes+a.withheldBytes, 0) }

// Charge deducts n bytes, or panics with ErrAllowance if too few remain. A nil ByteAllowance is
// unlimited.
func (a *ByteAllowance) Charge(n int) {
	if a == nil {
		return
	}
	a.remainingBytes -= int64(n)
	if a.remainingBytes < 0 {
		panic(ErrAllowance)
	}
	if a.onCheckpoint != nil {
		a.NoteAllocation(n)
	}
}

// SetAllowance charges subsequent changes to an allowance. Nil means no limit.
func (tx *Tx) SetAllowance(a *ByteAllowance) { tx.allowance = a }

// Allowance returns the allowance last passed to SetAllowance.
func (tx *Tx) Allowance() *ByteAllowance { return tx.allowance }

// charge deducts a number of changes, whose names and values total n bytes, from the allowance.
func (tx *Tx) charge(changes, n int) {
	if tx.allowance != nil {
		tx.allowance.Charge(changes*changeCost + n)
	}
}
