package clients

import (
	"iter"
	"slices"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/large"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/sm"
)

// This file tells the service what the state machine does. All but Hooks and Join runs on the goroutine that applies, which may post to loops but
// must not touch a session.

// Hooks returns o with the table of commands, and with the callbacks that concern clients. o.Applied and o.Said are still called.
func (svc *Service) Hooks(o sm.Options) sm.Options {
	applied, said := o.Applied, o.Said
	o.Applied = func(node, incarnation, number uint64) {
		svc.hub.caches.Tell()
		svc.lookAround(false)
		applied(node, incarnation, number)
	}
	o.AllApplied = svc.posts.flush
	o.Said = func(list []keyspace.Message, lost int) {
		said(list, lost)
		svc.said(list, lost)
	}
	o.Table, o.Panicked, o.ReplyMax = svc.table, svc.panicked, svc.replyMax
	o.RepliesMax = svc.memory / (2 * replyShare) // they are copied once more, to their clients
	o.Users, o.Rights, o.Denied = svc.users.Follow, rightsOf, svc.denied
	o.Listening, o.Audience = svc.hub.listening, svc.hub.audience
	o.OnCommit, o.Cached, o.Blocked = svc.committed, svc.cached, svc.commandBlocked
	o.Slots, o.Redirect, o.Relay = svc.slotsChanged, svc.node.Shards.Redirect, svc.node.Shards.Relay
	o.Drafted = svc.writer.Changed
	o.Held = func(job uint64, keys []mvcc.Seen, held bool) {
		svc.holds.Set(job, keys, held && !svc.node.Loading.Load()) // the jobs in the log of a node that starts are mostly over
	}
	o.HeldDatabase = func(job uint64, db uint32) {
		if !svc.node.Loading.Load() {
			svc.holds.SetDatabase(job, db)
		}
	}
	return o
}

// Join gives the service the state machine that was made with its hooks, before that applies anything.
func (svc *Service) Join(m *sm.Machine) {
	svc.machine = m
	svc.large = large.New(large.Options{
		Life: svc.life, Conf: svc.conf, Memory: svc.memory, Machine: m, Writer: svc.writer, Holds: &svc.holds, Estimate: svc.clock.Estimate, Heavy: svc.pool.Run,
	})
	m.ShowScripts(scriptWitness{svc})
}

// Apply has the state machine apply entries. Meanwhile no message about a cached key overtakes a reply: see tracking_order.go.
func (svc *Service) Apply(entries iter.Seq2[uint64, []byte]) error {
	svc.posts.setApplying(true)
	defer svc.posts.setApplying(false)
	return svc.machine.Apply(entries)
}

// Recovered is called when a snapshot has replaced the state. Clients have then missed changes and messages.
func (svc *Service) Recovered() {
	svc.lookAround(true)
	svc.hub.hangUp()
	svc.hub.caches.Emptied()
}

// committed handles the changes of one request: it notes the client-side caches that have to forget a key, and the lines that may have got elements.
// op is nil unless this process proposed the request. Apply calls committed with the store's lock held.
func (svc *Service) committed(changes []mvcc.Change, op *sm.LocalOp) {
	svc.writer.Changed(len(changes))
	if svc.hub.caches.Any() {
		svc.tellCaches(changes, op)
	}
	w := &svc.waiters
	if !w.any() {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range changes {
		if len(w.streams) > 0 {
			w.touchStreams(&changes[i])
		}
		switch c := &changes[i]; c.Kind {
		case mvcc.ChangeElementPut, mvcc.ChangePut:
			for db := range w.dbs {
				w.touch(w.lines[lineKey{key: string(c.Key), db: db, typ: c.New.Type}])
			}
		case mvcc.ChangeBind:
			if w.dbs[c.Database] > 0 && !slices.Contains(w.bound, c.Database) {
				w.bound = append(w.bound, c.Database)
			}
		}
	}
}

// cached remembers the keys of a read that apply runs for a client with a cache. The request's earlier changes are handled first, since the
// read has seen them.
func (svc *Service) cached(op *sm.LocalOp, before []mvcc.Change, keys [][]byte) {
	svc.tellCaches(before, op)
	svc.hub.caches.RememberKeys(op.Cache.(*cache).Cache, keys)
}

// tellCaches notes which caches have to forget a key, for those changes of a request that no earlier call had. op may be nil.
func (svc *Service) tellCaches(changes []mvcc.Change, op *sm.LocalOp) {
	var by *Session
	if op != nil {
		by = sessionOf(op.Owner)
		changes, op.Told = changes[min(int(op.Told), len(changes)):], int32(len(changes))
	}
	svc.hub.caches.Changed(changes, by, svc.machine.LogTime())
}

// rightsOf returns the rights of the client that waits for an op.
func rightsOf(op *sm.LocalOp) *acl.Rights {
	if s := sessionOf(op.Owner); s != nil {
		return s.rights()
	}
	return nil
}

// commandBlocked registers the client of a command that found nothing. Apply calls it with the store's lock held.
func (svc *Service) commandBlocked(op *sm.LocalOp) { svc.waiters.list(op.Owner.(*waiter)) }

// said gives the messages of committed requests to the subscribers of this node. lost is the number
// of messages that were dropped because there were too many. Apply calls it.
func (svc *Service) said(list []keyspace.Message, lost int) {
	if lost > 0 {
		svc.log.Warn("more messages at once than are kept for subscribers", "told", len(list), "lost", lost)
	}
	svc.hub.tell(list)
}

// denied is noteDenials for a command that ran from the log. Apply calls it.
func (svc *Service) denied(op *sm.LocalOp, denials []command.Denial) {
	if s := sessionOf(op.Owner); s != nil {
		s.noteDenials(&command.Caller{Denials: denials})
	}
}
