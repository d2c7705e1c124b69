package clients

import (
	"time"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/internal/links"
	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards/router"
)

// Forwarded writes normally wait in the queue of their shard. But if that shard cannot even read
// them fast enough, they would fill the link, and reads would wait behind them. So they wait here
// in order of arrival, and stay in their sockets. A cache sends deletions instead of the stores
// that were abandoned meanwhile, by the rules of admission_drop.go.
//
// The write of a new or idle client also waits here until a quiet member has answered a ping. That
// of an active client does not, since it would pay a round trip again and again.

const streamIdleAfter = int64(time.Second)

// linkWaitState is the zero value except while a session is resumed after such a wait.
type linkWaitState struct {
	isResumed bool
	hasStayed bool // see longWaitState
}

// waitsForLink reports whether a write of slot n has to wait. If so, the session is resumed later.
func (r *roundSender) waitsForLink(t *slot.Table, n int) bool {
	if r.linkWait.isResumed {
		return false
	}
	if n != router.Several {
		shard, _ := r.session.svc.node.Shards.Owners(t).Of(n)
		return r.waitsForShard(shard, true)
	}
	for _, shard := range t.Shards {
		if r.waitsForShard(shard.ID, false) { // it may have none of the keys
			return true
		}
	}
	return false
}

func (r *roundSender) waitsForShard(shard uint64, testsMember bool) bool {
	link := r.session.loop.shardLinks.pool.Healthy(shard)
	if link == nil {
		return false
	}
	st := r.streamTo(shard)
	isIdle := st.stream == nil || r.session.loop.enteredAtNanos-st.usedAtNanos >= streamIdleAfter
	if st.part != nil || !link.IsCongested() && !(testsMember && isIdle && link.IsQuiet()) { // a part in flight keeps its position
		return false
	}
	r.awaitLink(link)
	return true
}

func (r *roundSender) awaitLink(link *links.Link) {
	s, hasStayed := r.session, false
	timer := time.AfterFunc(s.svc.admission.stayTime(), func() {
		s.loop.post(func() { hasStayed = !s.closed && !hasClosed(s) })
	})
	link.Await(func() {
		if timer.Stop(); hasStayed && !s.closed {
			replaceAbandonedStores(s)
			r.hasGivenUp = r.hasGivenUp || s.input.closed
		}
		r.linkWait = linkWaitState{true, hasStayed}
		s.waits.Remove(waits.Link)
		s.resume()
		for reads := 0; reads < quantumReadsMax && !s.mustWait() && s.conn.ReadNow(); {
			reads++
		}
		r.linkWait = linkWaitState{}
		s.loop.markDirty(s)
	})
}

// replaceAbandonedStores replaces the session's input if its client has left, and if it may be
// dropped.
func replaceAbandonedStores(s *Session) {
	if !dropsStores(s) || s.transaction.queued != nil {
		return
	}
	if readAhead(s, closeSearchBytes); s.closed || !s.input.closed {
		return
	}
	p := inspect(s)
	if !p.isDroppable || len(p.stores.Keys()) == 0 {
		return
	}
	var deletions []byte
	for _, key := range p.stores.Keys() {
		c, ok := deletionOf(s, []byte(key.Name))
		if !ok || key.DB != s.db {
			return
		}
		deletions = resp.Array(resp.Bulk(c.Args[0]), resp.Bulk(c.Args[1])).Append(deletions, resp.RESP2)
	}
	s.svc.stats.AbandonedPipelines.Add(1)
	s.svc.admission.buffers.Put(s.input.buf)
	s.input.buf, s.input.parsedBytes, s.replyMode = deletions, 0, replyOff
	s.input.reader.Reset()
}

// replaceOverdueStores is called before each attempt of a round. Until then its writes have no
// order among those of other clients, so an abandoned store might overwrite a newer value.
func (r *roundSender) replaceOverdueStores() {
	s := r.session
	if !r.hasGivenUp || r.hasReplacedStores || !dropsStores(s) {
		return
	}
	r.hasReplacedStores = true
	r.round.Replace(func(args [][]byte) (router.Command, bool) {
		e := s.svc.commands.Find(args[0])
		if e == nil || e.StoreKind == nil {
			return router.Command{}, false
		}
		kind := e.StoreKind(args)
		if !kind.Overwrites() || kind == command.DeletesKey || !s.svc.writer.MayEvict(s.db, kind == command.ReplacesValueAndTTL) {
			return router.Command{}, false
		}
		var keys [][]byte
		for _, at := range e.Keys.Positions(nil, args) {
			keys = append(keys, args[at])
		}
		c, ok := deletionOf(s, keys...)
		s.input.isGone = s.input.isGone || ok // the reply would be that of another command
		return c, ok
	})
}

func dropsStores(s *Session) bool {
	return s.svc.admission.keepsCacheFresh() && s.replyMode != replyOff
}

// deletionOf returns the command that deletes keys, and whether the client may run it.
func deletionOf(s *Session, keys ...[]byte) (router.Command, bool) {
	args := append([][]byte{[]byte("UNLINK")}, keys...)
	e := s.svc.commands.Find(args[0])
	if e == nil || e.OriginalName != nil {
		return router.Command{}, false
	}
	if rights := s.rights(); rights != nil {
		if decision, _ := s.checkRights(rights, e, args); decision.Missing != acl.Nothing {
			return router.Command{}, false
		}
	}
	return router.Command{Spec: e.Spec, Args: args}, true
}
