package mvcc

import "errors"

// A transaction panics with ErrAllowance if a change would exceed its Allowance. Nothing of that change is done by then, so Rollback to any
// mark works.
var ErrAllowance = errors.New("mvcc: request makes more than it may")

// changeCost is counted for each change, in addition to the lengths of its name and value. It stands for the memory that the change takes
// until the request is applied, and afterwards. Whether a request in the log succeeds depends on it, so it never changes.
const changeCost = 1024

// Allowance bounds what one request makes, in bytes. It counts lengths and numbers of changes, which are the same on every replica, and not
// the memory in use.
type Allowance struct {
	left   int64
	beyond int64 // by how much Try has lowered left

	checkpoint func(bytes int) // see Checkpoints; may be nil
	unchecked  int             // bytes since its last call
}

// checkpointBytes is the distance between two checkpoints: about a thousand changes. Where a
// transaction spills depends on it, so it never changes.
const checkpointBytes = 1 << 20

// Checkpoints has fn called whenever another megabyte is taken. It gets the bytes of the change
// that is about to be made, and may panic as Take does.
func (a *Allowance) Checkpoints(fn func(bytes int)) { a.checkpoint = fn }

// Allocates announces n bytes that do not count for the allowance, but for its checkpoints.
func (a *Allowance) Allocates(n int) {
	if a == nil || a.checkpoint == nil {
		return
	}
	if a.unchecked += n; a.unchecked >= checkpointBytes {
		a.unchecked = 0
		a.checkpoint(n)
	}
}

// Allow returns an allowance of that many bytes.
func Allow(bytes int64) Allowance { return Allowance{left: bytes} }

// Try lowers the allowance to about that many changes of small elements.
func (a *Allowance) Try(changes int64) {
	if most := changes * (changeCost + bytesOfWeight); most < a.left {
		a.left, a.beyond = most, a.left-most
	}
}

// Failed reports whether more was taken than Try allowed.
func (a *Allowance) Failed() bool { return a.beyond > 0 && a.left < 0 }

// expect ends a trial early if that many changes will be too many.
func (a *Allowance) expect(changes int) {
	if a.beyond > 0 {
		a.Needs(changes)
	}
}

// Needs panics as Take does if that many changes will be too many. A nil Allowance has no bound.
func (a *Allowance) Needs(changes int) {
	if a != nil && int64(changes)*changeCost > a.left {
		a.left = -1
		panic(ErrAllowance)
	}
}

// Left returns how many bytes remain, as if there were no trial.
func (a *Allowance) Left() int64 { return max(a.left+a.beyond, 0) }

// Take counts n bytes, or panics with ErrAllowance if they are too many. A nil Allowance has no bound.
func (a *Allowance) Take(n int) {
	if a == nil {
		return
	}
	if a.left -= int64(n); a.left < 0 {
		panic(ErrAllowance)
	}
	if a.checkpoint != nil {
		a.Allocates(n)
	}
}

// Within counts the changes that follow against an allowance. Nil sets no limit.
func (tx *Tx) Within(a *Allowance) { tx.allowance = a }

// Allowance returns the allowance that Within set last.
func (tx *Tx) Allowance() *Allowance { return tx.allowance }

// takes counts that many changes, whose names and values have n bytes together, against the allowance.
func (tx *Tx) takes(changes, n int) {
	if tx.allowance != nil {
		tx.allowance.Take(changes*changeCost + n)
	}
}
