package replica

import (
	"time"

	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"

	"github.com/redoubt-db/redoubt/replica/internal/raftwire"
)

// A leader hands over by sending TimeoutNow to the next one, once, as soon as that node has the whole log. dragonboat ignores the message unless the
// node has applied all entries that it knows to be committed. Under load it usually has not, since the commit of the last entry arrives just before
// the message. The leader would wait in vain, take no writes meanwhile, and end without a successor.
//
// So the node that gets the message repeats it to itself until it has an effect. The node stays up to date meanwhile, since a leader that hands over
// takes no new entries.
type insisting struct {
	*raftwire.Transport
	told   chan<- raftpb.Message
	asked  func(node uint64)
	has    func(node, index uint64) // of the log
	refuse func([]raftpb.Message) []raftpb.Message
}

var _ config.TransportFactory = insisting{}

// Create makes a transport that inspects received messages, and removes the sender's address from them.
func (f insisting) Create(c config.NodeHostConfig, deliver raftio.MessageHandler, take raftio.ChunkHandler) raftio.ITransport {
	return f.Transport.Create(c, func(batch raftpb.MessageBatch) {
		for i := range batch.Requests {
			switch m := &batch.Requests[i]; m.Type {
			case raftpb.TimeoutNow:
				select {
				case f.told <- *m:
				default: // another goroutine does it already
				}
			case raftpb.Propose, raftpb.ReadIndex:
				f.asked(m.From)
			case raftpb.ReplicateResp:
				if !m.Reject {
					f.has(m.From, m.LogIndex)
				}
			}
		}
		batch.Requests = f.refuse(batch.Requests)
		batch.SourceAddress = "" // the replicated state names the members and their addresses, not a message; see registry.Add
		deliver(batch)
	}, take)
}

// insist repeats the leader's message to this node, as long as a leader waits for it.
func (r *Replica) insist() {
	messages, ok := messageQueue(r.user)
	if !ok {
		return
	}
	for {
		select {
		case m := <-r.told:
			r.repeat(messages, m)
		case <-r.stop:
			return
		}
	}
}

func (r *Replica) repeat(messages inbox, m raftpb.Message) {
	tick := time.NewTicker(r.opts.Tick)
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
