package replica

import (
	"time"

	"github.com/redoubt-db/redoubt/internal/buffers"
	"github.com/redoubt-db/redoubt/replica/internal/core"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// propose passes a copy of data to Raft once, and does not block. done is called exactly once,
// perhaps before propose returns: with nil when the entry was applied on this node, with ErrDropped
// when it will never be applied, and with ErrUnknown otherwise. A durable entry is committed only
// when a quorum has synced it, even if the members defer syncs.
func (r *Replica) propose(data []byte, durable bool, timeout time.Duration, done func(error)) {
	r.proposeCommand(raftmsg.NewCommand(&r.buffers, data), core.NoToken, durable, timeout, done)
}

// proposeCommand is propose for an entry whose header is yet to be set. Raft keeps the entry.
func (r *Replica) proposeCommand(e raftmsg.Entry, token core.Token, durable bool, timeout time.Duration, done func(error)) {
	client := r.clientID
	if durable {
		client = raftmsg.DurableClient
	}
	e.SetCommandHeader(r.lastKey.Add(1), client)
	if delay := r.compactor.proposalDelay(len(e.Data)); delay > 0 {
		r.proposeAfter(delay, e, token, timeout, done)
		return
	}
	r.proposeEntry(e, token, timeout, done)
}

// proposeAfter is a function of its own, so that only a delayed entry moves to the heap.
func (r *Replica) proposeAfter(delay time.Duration, e raftmsg.Entry, token core.Token, timeout time.Duration, done func(error)) {
	time.AfterFunc(delay, func() { r.proposeEntry(e, token, timeout, done) })
}

// proposeEntry is the only function in the program that proposes.
func (r *Replica) proposeEntry(e raftmsg.Entry, token core.Token, timeout time.Duration, done func(error)) {
	r.core.ProposeWithToken(r.lock(), e, token, timeout, done)
	r.unlock()
}

// Buffers returns the memory that this node reuses for long entries and requests.
func (r *Replica) Buffers() *buffers.Pool { return &r.buffers }
