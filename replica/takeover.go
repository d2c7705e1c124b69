package replica

import (
	"time"

	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"

	"github.com/redoubt-db/redoubt/replica/internal/raftwire"
)

// A leader transfers the leadership by sending TimeoutNow to its successor, once, as soon as that
// node has the whole log. dragonboat ignores the message unless the node has applied all entries
// that it knows to be committed. Under load it usually has not, since the commit of the last entry
// arrives just before the message. The leader would wait in vain, accept no writes in the meantime,
// and shut down without a successor.
//
// So the node that gets the message redelivers it to itself until it takes effect. The node stays
// up to date in the meantime, since a leader accepts no new entries during a transfer.
type inspectingTransport struct {
	*raftwire.Transport
	timeoutNowMessages chan<- raftpb.Message
	onRequest          func(node uint64)
	onProgress         func(node, index uint64) // called with the last log index that a member has
	filterMessages     func([]raftpb.Message) []raftpb.Message
}

var _ config.TransportFactory = inspectingTransport{}

// Create makes a transport that inspects received messages, and removes the sender's address from
// them.
func (f inspectingTransport) Create(c config.NodeHostConfig, deliver raftio.MessageHandler, take raftio.ChunkHandler) raftio.ITransport {
	return f.Transport.Create(c, func(batch raftpb.MessageBatch) {
		for i := range batch.Requests {
			switch m := &batch.Requests[i]; m.Type {
			case raftpb.TimeoutNow:
				select {
				case f.timeoutNowMessages <- *m:
				default: // a redelivery is already pending
				}
			case raftpb.Propose, raftpb.ReadIndex:
				f.onRequest(m.From)
			case raftpb.ReplicateResp:
				if !m.Reject {
					f.onProgress(m.From, m.LogIndex)
				}
			}
		}
		batch.Requests = f.filterMessages(batch.Requests)
		batch.SourceAddress = "" // the replicated state names the members and their addresses, not a message; see addressRegistry.Add
		deliver(batch)
	}, take)
}

// retryTimeoutNow redelivers the leader's TimeoutNow to this node for as long as the leader waits
// for it.
func (r *Replica) retryTimeoutNow() {
	messages, ok := messageQueue(r.nodeUser)
	if !ok {
		return
	}
	for {
		select {
		case m := <-r.timeoutNowMessages:
			r.redeliver(messages, m)
		case <-r.stop:
			return
		}
	}
}

func (r *Replica) redeliver(messages raftMessageQueue, m raftpb.Message) {
	tick := time.NewTicker(r.opts.TickInterval)
	defer tick.Stop()
	for range r.opts.ElectionTicks {
		select {
		case <-tick.C:
		case <-r.stop:
			return
		}
		if l := r.Leader(); !l.Known || l.ID != m.From || l.Term != m.Term {
			return
		}
		messages.Add(m)
	}
}
