package replica

import (
	"time"

	"github.com/redoubt-db/redoubt/internal/buffers"
)

// BatchHeader is what the batcher knows of a batch. It is part of the entry's bytes,
// which [BatcherOptions.EncodeHeader] begins.
type BatchHeader struct {
	Node        uint64 // id of the proposing node
	Incarnation uint64 // of that node, issued through the log
	Number      uint64 // of the batch in its incarnation, from 1 without a gap
	Now         int64  // proposer's estimate of log time, in milliseconds
	Seed        uint64 // seed of all random choices when the batch is applied
	Count       int    // requests in the body
}

// Batch is the content of one log entry. The caller appends to it between Open and Done.
type Batch[L any] struct {
	EncodedRequests []byte // requests, encoded
	RequestCount    int    // how many
	// InlineOpCount counts operations that run at their position in the batch but have no bytes in
	// the log: reads and ready replies that arrived while an earlier write of their connection was
	// in flight. If no write follows, a batch with only such operations is proposed.
	InlineOpCount int
	LocalState    L    // data that stays on this node, such as the owners of the replies
	RequiresSync  bool // a quorum must sync the entry before it is committed, even with Options.DeferSyncs

	proposalAttempts
	header        BatchHeader
	encodedHeader []byte
	sealed        bool          // header and encodedHeader are valid
	openedAt      time.Duration // when its first request or inline operation was added
	sentAt        time.Duration // when it was first proposed
	applying      bool          // being applied: from now on only Applied decides it
	decided       bool
	abandonErr    error       // outcome of a batch that was abandoned
	onAttemptDone func(error) // called with the outcome of each attempt; allocated once per Batch

	// See batch_buffer.go.
	buffer         *buffers.Buffer // nil while the batch is short
	isBufferShared bool            // Raft has got it
	shortRequests  []byte          // the memory of EncodedRequests before it had a buffer
}

// proposalAttempts counts the proposals of the same bytes.
type proposalAttempts struct {
	outstandingProposals int           // proposals whose outcome is not known yet
	hadUnknownOutcome    bool          // a proposal that has finished may still be applied
	retryNow             bool          // propose at once, even if others are outstanding
	leaderTerm           uint64        // of the leader that the last proposal was meant for
	retryAt              time.Duration // earliest time of the next proposal, unless retryNow is set
}

func (a *proposalAttempts) due(now time.Duration) bool {
	return a.retryNow || a.outstandingProposals == 0 && now >= a.retryAt
}

// begin counts one more proposal.
func (a *proposalAttempts) begin(term uint64) {
	a.outstandingProposals++
	a.retryNow = false
	a.leaderTerm = term
}

// end records the outcome of a proposal. The next one may be made at retryAt.
func (a *proposalAttempts) end(err error, retryAt time.Duration) {
	a.outstandingProposals--
	a.retryAt = retryAt
	// Even if the entry is in the log and the machine has refused it, the network may deliver the
	// proposal again, and the machine may accept that copy.
	if err != ErrDropped {
		a.hadUnknownOutcome = true
	}
}

// invalidate forgets the proposals, since the log guarantees that none of them will be applied.
func (a *proposalAttempts) invalidate() {
	a.hadUnknownOutcome = false
	a.retryNow = true
	a.retryAt = 0
}

// abandonError returns the error for clients whose batch is abandoned.
func (a *proposalAttempts) abandonError() error {
	if a.hadUnknownOutcome || a.outstandingProposals > 0 {
		return ErrUnknown
	}
	return ErrNotApplied
}

// empty reports whether nobody waits for the batch.
func (b *Batch[L]) empty() bool { return b.RequestCount == 0 && b.InlineOpCount == 0 }

// reset empties a batch for its next use.
func (b *Batch[L]) reset() {
	var none L
	b.releaseBuffer()
	if cap(b.EncodedRequests) > bufferKeepMax {
		b.EncodedRequests = nil
	}
	b.EncodedRequests, b.shortRequests = b.EncodedRequests[:0], nil
	b.RequestCount = 0
	b.InlineOpCount = 0
	b.LocalState = none
	b.header = BatchHeader{}
	b.proposalAttempts = proposalAttempts{}
	b.RequiresSync = false
	b.sealed = false
	b.applying = false
	b.decided = false
	b.openedAt, b.sentAt = 0, 0
}
