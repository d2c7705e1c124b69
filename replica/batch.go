package replica

import "time"

// Header is what the batcher knows of a batch. It is part of the entry's bytes,
// which Options.Seal builds.
type Header struct {
	Node        uint64 // id of the node that proposes
	Incarnation uint64 // of that node, issued through the log
	Number      uint64 // of the batch in its incarnation, from 1 without a gap
	Now         int64  // proposer's estimate of log time, in milliseconds
	Seed        uint64 // seed of all random choices when the batch is applied
	Count       int    // requests in the body
}

// Batch is what one entry of the log will carry. Between Open and Done the
// caller appends to it.
type Batch[L any] struct {
	Body     []byte // requests, encoded
	Requests int    // how many
	// Riders counts operations that wait in the batch for their place in the log but have no bytes there: reads and ready replies behind a write that
	// was in flight when they came. If no write follows, a batch of riders alone is proposed.
	Riders int
	Local  L // data that this node keeps beside the requests, such as the owners of the replies

	attempts
	header  Header
	entry   []byte        // sealed bytes; they do not change while Raft may have them
	sealed  bool          // header and entry are valid
	opened  time.Duration // when its first request or rider was added
	sent    time.Duration // when it was first proposed
	pinned  bool          // being applied: from now on only Applied decides it
	decided bool
	fate    error       // fate of a batch that was given up
	ended   func(error) // called with the fate of each attempt; made once per object
}

// attempts counts the proposals of the same bytes.
type attempts struct {
	outstanding int           // proposals whose fate is not known yet
	uncertain   bool          // at least one ended without telling its fate
	again       bool          // propose at once, even if others are outstanding
	term        uint64        // of the leader that the last proposal was meant for
	retryAt     time.Duration // not before, unless again
}

func (a *attempts) due(now time.Duration) bool {
	return a.again || a.outstanding == 0 && now >= a.retryAt
}

// begin counts one more proposal.
func (a *attempts) begin(term uint64) {
	a.outstanding++
	a.again = false
	a.term = term
}

// end notes the fate of a proposal. The next one may be made at retryAt.
func (a *attempts) end(err error, retryAt time.Duration) {
	a.outstanding--
	a.retryAt = retryAt
	if err == ErrUnknown {
		a.uncertain = true
	}
}

// void forgets the proposals, since the log guarantees that none of them counts.
func (a *attempts) void() { a.uncertain, a.again, a.retryAt = false, true, 0 }

// verdict returns the answer for clients whose batch is given up.
func (a *attempts) verdict() error {
	if a.uncertain || a.outstanding > 0 {
		return ErrUnknown
	}
	return ErrNotApplied
}

// empty reports that nobody waits for the batch.
func (b *Batch[L]) empty() bool { return b.Requests == 0 && b.Riders == 0 }

// reset empties a batch for its next use.
func (b *Batch[L]) reset() {
	var none L
	if cap(b.Body) > bufferKeepMax {
		b.Body, b.entry = nil, nil
	}
	b.Body, b.entry = b.Body[:0], b.entry[:0]
	b.Requests, b.Riders, b.Local, b.header = 0, 0, none, Header{}
	b.attempts = attempts{}
	b.sealed, b.pinned, b.decided = false, false, false
	b.opened, b.sent = 0, 0
}
