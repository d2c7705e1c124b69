package replica

import (
	"sync"
	"sync/atomic"
)

// singleNodeDetector recognises a node that is a group of one, whose reads need not ask Raft.
//
// Such a node has not sent a message to another node since it started, and Raft has confirmed one
// read since then. So it is the only voter, and has applied everything that was acknowledged before
// it started. From then on only this node acknowledges writes, after applying them, since no other
// node knows about them. So reads of the local machine are linearizable. The first message to
// another node ends this until the process restarts: a vote, an entry for a new member, or a
// response. That is recorded before the message leaves, and so before another node can act on it.
type singleNodeDetector struct {
	sendHooked     atomic.Bool // every message passes through beforeSend
	hasSentMessage atomic.Bool
	readConfirmed  atomic.Bool
	firstSendOnce  sync.Once
}

// beforeSend is called before each message to another node. The first call records that, and then
// calls awaitSync and waits for it.
func (a *singleNodeDetector) beforeSend(awaitSync func()) {
	a.firstSendOnce.Do(func() {
		a.hasSentMessage.Store(true)
		awaitSync()
	})
}

// onReadResult gets the result of a ReadIndex request.
func (a *singleNodeDetector) onReadResult(err error) {
	if err == nil && !a.readConfirmed.Load() {
		a.readConfirmed.Store(true)
	}
}

// IsSingleNode reports whether this node is known to be the only member. A read of the local
// machine is then linearizable without ReadIndex.
func (r *Replica) IsSingleNode() bool {
	a := &r.singleNode
	return a.readConfirmed.Load() && a.sendHooked.Load() && !a.hasSentMessage.Load()
}
