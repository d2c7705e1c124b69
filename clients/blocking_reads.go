package clients

import (
	"errors"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// XREAD with BLOCK changes nothing, so it never enters the log. One new stream entry serves all
// clients that wait for the stream.
//
// The server first reads the streams with an ordinary read. If they have no new entry, the read
// registers the client before it releases the store's lock. So no write is missed: either the read
// sees the write, or the write finds the client registered. After such a write the server reads
// this node's own state again. That needs no ReadIndex, because the write was committed after the
// client's request arrived.
//
//	client   XREAD BLOCK 0 STREAMS s $ -- ReadIndex -- empty, registered; $ is 5-1 --- read 6-0, reply
//	apply                                                    XADD s 6-0, wake -- post --^

// keyRead is the state of a waiting client's read of its keys. Only the client's loop uses it,
// except that the read itself sets ran and empty, possibly on the pool.
type keyRead struct {
	inFlight bool // the read has been queued and has not finished
	repeat   bool // the keys changed meanwhile, so another read must follow
	ran      bool // the handler has run
	empty    bool // the handler found nothing
}

// blockRead runs a read that may wait. The session runs no other command until the reply.
func (s *Session) blockRead(e *entry, args [][]byte) {
	b := s.newWaiter(e, args)
	b.readOnly, b.elementsMin, b.elementsMax, b.cache = true, 1, 1, s.trackingCache()
	b.read(false)
}

// read reads the streams. If a write has woken the client, this node's own state is recent enough.
// Otherwise it is an ordinary read.
func (b *waiter) read(woken bool) {
	b.keyRead = keyRead{inFlight: true}
	op := readOp{db: b.db, proto: b.proto, run: b.readStreams, onReply: b.readDone}
	if woken {
		b.s.loop.queueLocal(b.s, op)
	} else {
		b.s.loop.queueRead(b.s, op)
	}
}

// readStreams runs the command, and registers the client if there is nothing for it. It runs with
// the store's read lock held, on the loop or on the pool.
func (b *waiter) readStreams(view *keyspace.View) resp.Value {
	var call command.ReadCall
	call.Reset(b.args, view, b.proto)
	call.WasBlocked = b.blocked
	if b.cache != nil {
		b.s.svc.hub.caches.remember(b.cache, b.e.Spec, b.args)
	}
	v := b.s.svc.machine.RunRead(&call, b.e.Spec)
	if view.Need() != 0 {
		return v
	}
	b.keyRead.ran, b.keyRead.empty = true, v.IsNull()
	if b.keyRead.empty {
		if b.args = call.ResolvedArgs(); view.Need() == 0 {
			b.s.svc.waiters.register(b)
		}
	}
	return v
}

// readDone receives the result of a read, on the client's loop. The store's lock may still be held,
// so the result is handled by a function posted to the loop.
func (b *waiter) readDone(v resp.Value) bool {
	var reply []byte
	if !b.keyRead.ran || !b.keyRead.empty {
		reply = v.Append(nil, b.proto)
	}
	b.s.loop.post(func() {
		b.keyRead.inFlight = false
		switch {
		case b.done:
		case reply != nil:
			b.finish(reply, 0, false)
		default:
			b.keepWaiting()
		}
	})
	return true
}

// wake makes all clients that wait to read a stream read it again. If a client's read is in flight,
// another one follows it.
func (w *waiters) wake(id queueKey) {
	for l, list := range w.byLoop(id) {
		l.post(func() {
			for _, b := range list {
				switch {
				case b.done:
				case b.keyRead.inFlight:
					b.keyRead.repeat = true
				default:
					b.read(true)
				}
			}
		})
	}
}

// byLoop returns the clients in a queue grouped by loop, each group in queue order.
func (w *waiters) byLoop(id queueKey) map[*loop][]*waiter {
	w.mu.Lock()
	defer w.mu.Unlock()
	l := w.queues[id]
	if l == nil {
		return nil
	}
	loops := map[*loop][]*waiter{}
	for p := l.first; p != nil; p = p.next {
		loops[p.b.s.loop] = append(loops[p.b.s.loop], p.b)
	}
	return loops
}

// Errors for clients that wait for a stream or a consumer group when it is deleted.
var (
	errStreamGone = resp.Error("UNBLOCKED the stream key no longer exists")
	errGroupGone  = resp.Error("NOGROUP the consumer group this client was blocked on no longer exists")
)

// failQueue sends an error to the clients in a queue, because their stream or consumer group no
// longer exists.
func (w *waiters) failQueue(id queueKey, gone error) {
	text := errStreamGone
	if errors.Is(gone, keyspace.ErrNoGroup) {
		text = errGroupGone
	}
	for l, list := range w.byLoop(id) {
		l.post(func() {
			for _, b := range list {
				b.cancel(text.Append(nil, b.proto), nil)
			}
		})
	}
}

// touchStreams touches the queues of a stream if the change may concern their clients. The caller
// holds w.mu.
func (w *waiters) touchStreams(c *mvcc.Change) {
	entry := c.Kind == mvcc.ChangeElementPut && !c.Meta && c.New.Type == mvcc.Stream
	if !entry && c.Kind != mvcc.ChangePut && c.Kind != mvcc.ChangeDelete && !keyspace.DeletesGroup(c) {
		return
	}
	for db := range w.queuesByDB {
		for _, id := range w.streamQueues[queueKey{key: string(c.Key), db: db, typ: mvcc.Stream}] {
			w.touch(w.queues[id])
		}
	}
}

// groupQueues returns the queues of a stream's consumer groups.
func (w *waiters) groupQueues(id queueKey) (list []queueKey) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, l := range w.streamQueues[id] {
		if !l.readOnly {
			list = append(list, l)
		}
	}
	return list
}

// leaderlessMax is how long a node may be without a leader before clients that wait for entries get
// an error. An election takes a fraction of this.
const leaderlessMax = 5 * time.Second

// failLeaderlessReads sends an error to clients that wait for entries if this node is cut off from
// the group. The other members may accept writes that this node does not see. READONLY sessions
// keep waiting.
func (svc *Service) failLeaderlessReads() {
	now := svc.mono()
	svc.changes.PruneConsumers(svc.clients.ids)
	if svc.leaderSeenAt == 0 || svc.replica.Leader().Known {
		svc.leaderSeenAt = now
	}
	if now-svc.leaderSeenAt > int64(leaderlessMax) {
		svc.waiters.failReads()
		svc.failConsumers(commit.NoQuorum)
	}
}

func (w *waiters) failReads() {
	w.mu.Lock()
	var ids []queueKey
	for id := range w.queues {
		if id.readOnly {
			ids = append(ids, id)
		}
	}
	w.mu.Unlock()
	for _, id := range ids {
		for l, list := range w.byLoop(id) {
			l.post(func() {
				for _, b := range list {
					if !b.s.staleReads {
						b.cancel(commit.NoQuorum.Append(nil, b.proto), nil)
					}
				}
			})
		}
	}
}
