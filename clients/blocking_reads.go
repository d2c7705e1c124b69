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

// XREAD with BLOCK changes nothing, so it never enters the log. One new stream entry serves all clients that wait for the stream.
//
// The server first looks at the streams, with an ordinary read. If they have no new entry, the read lists the client among the waiters before it
// releases the store's lock. So no write is missed: either the read sees it, or the write finds the client in the list. After such a write the server
// looks again, at this node's own state. That needs no ReadIndex, since the write was committed after the client's request came.
//
//	client   XREAD BLOCK 0 STREAMS s $ -- ReadIndex -- look: nothing, listed; $ is 5-1 ------------------ look: 6-0, reply
//	apply                                                                    XADD s 6-0, wake -- post --^

// look is the state of a waiting client's read of its keys. Only the client's loop uses it, except that the read itself sets ran and empty, perhaps on a
// goroutine of the pool.
type look struct {
	busy  bool // the read is under way
	again bool // the keys changed meanwhile, so another read must follow
	ran   bool // the handler has run
	empty bool // the handler found nothing
}

// blockRead runs a read that may wait. The session runs no other command until the reply.
func (s *Session) blockRead(e *entry, args [][]byte) {
	b := s.newWaiter(e, args)
	b.reads, b.least, b.most, b.cache = true, 1, 1, s.keeps()
	b.read(false)
}

// read looks at the streams. If a write has woken the client, this node's own state is new enough. Otherwise it is a read like any other.
func (b *waiter) read(woken bool) {
	b.look = look{busy: true}
	op := readOp{db: b.db, proto: b.proto, run: b.readStreams, then: b.hasLooked}
	if woken {
		b.s.loop.queueLocal(b.s, op)
	} else {
		b.s.loop.queueRead(b.s, op)
	}
}

// readStreams runs the command, and lists the client among the waiters if there is nothing for it. It runs with the store's read lock held, on the loop or on
// a goroutine of the pool.
func (b *waiter) readStreams(view *keyspace.View) resp.Value {
	var call command.ReadCall
	call.Reset(b.args, view, b.proto)
	call.Woken = b.waits
	if b.cache != nil {
		b.s.svc.hub.caches.remember(b.cache, b.e.Spec, b.args)
	}
	v := b.s.svc.machine.RunRead(&call, b.e.Spec)
	if view.Need() != 0 {
		return v
	}
	b.look.ran, b.look.empty = true, v.IsNull()
	if b.look.empty {
		if b.args = call.Resolved(); view.Need() == 0 {
			b.s.svc.waiters.list(b)
		}
	}
	return v
}

// hasLooked gets the result of a read, on the client's loop. The store's lock may be held then, so a function posted to the loop handles the result.
func (b *waiter) hasLooked(v resp.Value) bool {
	var reply []byte
	if !b.look.ran || !b.look.empty {
		reply = v.Append(nil, b.proto)
	}
	b.s.loop.post(func() {
		b.look.busy = false
		switch {
		case b.done:
		case reply != nil:
			b.finish(reply, 0, false)
		default:
			b.rests()
		}
	})
	return true
}

// wake makes all clients that wait to read a stream look again. If a client's read is under way, another one follows it.
func (w *waiters) wake(id lineKey) {
	for l, list := range w.byLoop(id) {
		l.post(func() {
			for _, b := range list {
				switch {
				case b.done:
				case b.look.busy:
					b.look.again = true
				default:
					b.read(true)
				}
			}
		})
	}
}

// byLoop returns the clients in a line by their loops, each list in the order of the line.
func (w *waiters) byLoop(id lineKey) map[*loop][]*waiter {
	w.mu.Lock()
	defer w.mu.Unlock()
	l := w.lines[id]
	if l == nil {
		return nil
	}
	loops := map[*loop][]*waiter{}
	for p := l.first; p != nil; p = p.after {
		loops[p.b.s.loop] = append(loops[p.b.s.loop], p.b)
	}
	return loops
}

// Errors for clients that wait for a stream or a consumer group when it is deleted.
var (
	errStreamGone = resp.Error("UNBLOCKED the stream key no longer exists")
	errGroupGone  = resp.Error("NOGROUP the consumer group this client was blocked on no longer exists")
)

// endLine answers the clients in a line with an error, since their stream or consumer group no longer exists.
func (w *waiters) endLine(id lineKey, gone error) {
	text := errStreamGone
	if errors.Is(gone, keyspace.ErrNoGroup) {
		text = errGroupGone
	}
	for l, list := range w.byLoop(id) {
		l.post(func() {
			for _, b := range list {
				b.end(text.Append(nil, b.proto), nil)
			}
		})
	}
}

// touchStreams touches the lines of a stream if the change may concern the clients in them. The caller holds w.mu.
func (w *waiters) touchStreams(c *mvcc.Change) {
	entry := c.Kind == mvcc.ChangeElementPut && !c.Side && c.New.Type == mvcc.Stream
	if !entry && c.Kind != mvcc.ChangePut && c.Kind != mvcc.ChangeDelete && !keyspace.EndsGroup(c) {
		return
	}
	for db := range w.dbs {
		for _, id := range w.streams[lineKey{key: string(c.Key), db: db, typ: mvcc.Stream}] {
			w.touch(w.lines[id])
		}
	}
}

// groupsAt returns the lines of a stream's consumer groups.
func (w *waiters) groupsAt(id lineKey) (list []lineKey) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, l := range w.streams[id] {
		if !l.reads {
			list = append(list, l)
		}
	}
	return list
}

// lonelyMax is how long a node may know no leader before clients that wait for entries get an error. An election takes a fraction of this.
const lonelyMax = 5 * time.Second

// endLonelyReads answers clients that wait for entries if this node has been cut off from the group. The other members may take writes that this node
// does not see. READONLY sessions keep waiting.
func (svc *Service) endLonelyReads() {
	now := svc.mono()
	svc.changes.Tidy(svc.clients.ids)
	if svc.led == 0 || svc.replica.Leader().Known {
		svc.led = now
	}
	if now-svc.led > int64(lonelyMax) {
		svc.waiters.endReads()
		svc.endFollowers(commit.NoQuorum)
	}
}

func (w *waiters) endReads() {
	w.mu.Lock()
	var ids []lineKey
	for id := range w.lines {
		if id.reads {
			ids = append(ids, id)
		}
	}
	w.mu.Unlock()
	for _, id := range ids {
		for l, list := range w.byLoop(id) {
			l.post(func() {
				for _, b := range list {
					if !b.s.stale {
						b.end(commit.NoQuorum.Append(nil, b.proto), nil)
					}
				}
			})
		}
	}
}
