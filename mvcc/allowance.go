package mvcc

import "errors"

// A transaction panics with ErrAllowance if a change would exceed its Allowance. No part of that
// change has been made at that point, so Rollback to any mark works.
var ErrAllowance = errors.New("mvcc: request makes more than it may")

// changeCost is charged for each change, in addition to the lengths of its name and value. It
// represents the memory that the change uses while the request is applied, and afterwards. Whether
// a request in the log succeeds depends on it, so it must never change.
const changeCost = 1024

// Allowance limits how much one request writes, in bytes. It counts lengths and numbers of changes,
// which are the same on every replica, rather than the memory in use.
type Allowance struct {
	remaining int64
	withheld  int64 // the amount by which LimitAttempt lowered remaining

	checkpoint      func(bytes int) // see SetCheckpoint; may be nil
	sinceCheckpoint int             // bytes since the last call of checkpoint
}

// checkpointBytes is the distance between two checkpoints: about a thousand changes. It determines
// where a transaction spills, so it must never change.
const checkpointBytes = 1 << 20

// SetCheckpoint arranges for fn to be called after each megabyte charged. fn receives the size of
// the change that is about to be made, and may panic as Charge does.
func (a *Allowance) SetCheckpoint(fn func(bytes int)) { a.checkpoint = fn }

// NoteAllocation records n bytes that count toward the next checkpoint, but not against the
// allowance.
func (a *Allowance) NoteAllocation(n int) {
	if a == nil || a.checkpoint == nil {
		return
	}
	if a.sinceCheckpoint += n; a.sinceCheckpoint >= checkpointBytes {
		a.sinceCheckpoint = 0
		a.checkpoint(n)
	}
}

// NewAllowance returns an allowance of the given number of bytes.
func NewAllowance(bytes int64) Allowance { return Allowance{remaining: bytes} }

// LimitAttempt lowers the allowance for a bounded attempt, to about the given number of changes of
// small elements.
func (a *Allowance) LimitAttempt(changes int64) {
	if limit := changes * (changeCost + bytesPerWeight); limit < a.remaining {
		a.remaining, a.withheld = limit, a.remaining-limit
	}
}

// AttemptExceeded reports whether more was charged than LimitAttempt allowed.
func (a *Allowance) AttemptExceeded() bool { return a.withheld > 0 && a.remaining < 0 }

// expect aborts a bounded attempt early if the given number of changes would exceed its limit.
func (a *Allowance) expect(changes int) {
	if a.withheld > 0 {
		a.Require(changes)
	}
}

// Require panics as Charge does if the given number of changes would exceed the allowance. A nil
// Allowance is unlimited.
func (a *Allowance) Require(changes int) {
	if a != nil && int64(changes)*changeCost > a.remaining {
		a.remaining = -1
		panic(ErrAllowance)
	}
}

// Remaining returns how many bytes are left, ignoring the limit of a bounded attempt.
func (a *Allowance) Remaining() int64 { return max(a.remaining+a.withheld, 0) }

// Charge deducts n bytes, or panics with ErrAllowance if too few remain. A nil Allowance is
// unlimited.
func (a *Allowance) Charge(n int) {
	if a == nil {
		return
	}
	if a.remaining -= int64(n); a.remaining < 0 {
		panic(ErrAllowance)
	}
	if a.checkpoint != nil {
		a.NoteAllocation(n)
	}
}

// SetAllowance charges subsequent changes to an allowance. Nil means no limit.
func (tx *Tx) SetAllowance(a *Allowance) { tx.allowance = a }

// Allowance returns the allowance last passed to SetAllowance.
func (tx *Tx) Allowance() *Allowance { return tx.allowance }

// charge deducts a number of changes, whose names and values total n bytes, from the allowance.
func (tx *Tx) charge(changes, n int) {
	if tx.allowance != nil {
		tx.allowance.Charge(changes*changeCost + n)
	}
}
