package replica

import (
	"sync"
	"sync/atomic"
)

// silence recognises a node that is a cluster of one, whose reads need not ask Raft.
//
// Such a node has never sent another one a message since it started, and Raft has once confirmed a read since then. So it is the only voter, and has
// applied everything that was acknowledged before it started. From then on only this node acknowledges writes, after applying them, since no other
// node knows of them. So reads of the local machine are linearizable. The first message to another node ends this until the process starts again: a
// vote, an entry for a new member, or an answer. That is noted before the message leaves, and so before another node can act upon it.
type silence struct {
	watched   atomic.Bool // every message passes spoke
	spoken    atomic.Bool
	confirmed atomic.Bool
	first     sync.Once
}

// spoke is called before each message to another node. The first call notes that, and then calls awaitSync and waits for it.
func (a *silence) spoke(awaitSync func()) {
	a.first.Do(func() {
		a.spoken.Store(true)
		awaitSync()
	})
}

// read gets the result of a read that Raft was asked about.
func (a *silence) read(err error) {
	if err == nil && !a.confirmed.Load() {
		a.confirmed.Store(true)
	}
}

// ReadsAtOnce reports whether a read of the local machine is linearizable now without ReadIndex.
func (r *Replica) ReadsAtOnce() bool {
	a := &r.silence
	return a.confirmed.Load() && a.watched.Load() && !a.spoken.Load()
}
