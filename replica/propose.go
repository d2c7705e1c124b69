package replica

import (
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// propose passes a copy of data to Raft once, and does not block. done is called exactly once,
// perhaps before propose returns: with nil when the entry was applied on this node, with ErrDropped
// when it will never be applied, and with ErrUnknown otherwise. A durable entry is committed only
// when a quorum has synced it, even if the members defer syncs.
func (r *Replica) propose(data []byte, durable bool, timeout time.Duration, done func(error)) {
	client := r.clientID
	if durable {
		client = raftmsg.DurableClient
	}
	r.proposeEntry(raftmsg.CommandData(r.lastKey.Add(1), client, data), timeout, done)
}

// proposeEntry is the only function in the program that proposes.
func (r *Replica) proposeEntry(data []byte, timeout time.Duration, done func(error)) {
	r.core.Propose(r.lock(), data, timeout, done)
	r.unlock()
}
