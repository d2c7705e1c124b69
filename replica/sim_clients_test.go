package replica

import (
	"bytes"
	"fmt"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// simKeys get tokens appended. A transaction appends each token of "pair" to "twin" too.
var simKeys = []string{"a", "b", "c", "pair"}

// These scripts append a token if they get one, and otherwise read.
const (
	declaringScript   = "if ARGV[1] then return redis.call('APPEND', KEYS[1], ARGV[1]) end return redis.call('GET', KEYS[1])"
	undeclaringScript = "if ARGV[2] then return redis.call('APPEND', ARGV[1], ARGV[2]) end return redis.call('GET', ARGV[1])"
)

// simClients is what the clients of all members have seen.
type simClients struct {
	ledger                *simulate.Ledger
	volatile              []*volatileKey // the last ones whose write was acknowledged
	lastVolatile          uint64
	writeCount, readCount int // choose the form of the next request
}

// volatileKey is written once, with a TTL. It must exist until it expires or is evicted, and never
// afterwards.
type volatileKey struct {
	name                     string
	revision                 uint64
	deadlineMin, deadlineMax int64 // in log time
	mayBeEvicted, isGone     bool
}

// simReceiver gets the outcome of a request.
type simReceiver func(reply []byte, revision uint64, err error)

func (p *simProcess) submit(request []byte, done simReceiver) {
	batch := p.batcher.OpenFor(len(request))
	batch.EncodedRequests = append(batch.EncodedRequests, request...)
	batch.RequestCount++
	batch.RequiresSync = batch.RequiresSync || p.OneIn(p.durableOneIn)
	batch.LocalState.Ops = append(batch.LocalState.Ops, sm.LocalOp{Kind: sm.OpRequest, ReplyReceiver: done, Proto: resp.RESP2})
	p.batcher.Done()
}

func simRequest(words ...string) []byte { return sm.AppendCommand(nil, 0, simulate.Args(words...)) }

func (p *simProcess) withFootprint(request []byte, prefixes ...string) []byte {
	if p.machine.Semantics() < sm.NewestSemantics {
		return request
	}
	return append(sm.AppendAttempt(sm.AppendFootprint(nil, simulate.Args(prefixes...)), 1000, 100_000), request...)
}

func (p *simProcess) submitInternal(words ...string) {
	p.submit(simRequest(words...), func([]byte, uint64, error) {})
}

func (p *simProcess) onDecided(b *Batch[*sm.LocalBatch], err error) {
	if p.isDead {
		return
	}
	if err == ErrReplyLost {
		p.Reach("replies are lost in a snapshot")
	}
	start := 0
	for _, op := range b.LocalState.Ops {
		reply := b.LocalState.EncodedReplies[start:op.ReplyEndOffset]
		start = op.ReplyEndOffset
		if p.Record(reply); bytes.HasPrefix(reply, []byte("-")) {
			p.Failf("member %d replies %q", p.id, reply)
		}
		if state := op.LargeState; err == nil && state != nil && state.ExceededFootprint {
			p.Reach("a script exceeds its footprint")
			p.After(0, func() {
				p.do(func(p *simProcess) { p.submit(state.RequestCopy, op.ReplyReceiver.(simReceiver)) })
			})
			continue
		}
		op.ReplyReceiver.(simReceiver)(reply, op.Rev, err)
	}
}

func (p *simProcess) randomWrite() {
	switch n := p.Rand.IntN(20); {
	case p.hasPages && n >= 8:
		p.writePage()
	case n == 0: // a pipeline
		for range 16 {
			p.appendToken(simulate.Pick(p.Run, simKeys...), func() {})
		}
	case n < 3:
		p.setVolatile()
	case n < 5 && len(p.clients.volatile) > 0:
		p.removeVolatile(simulate.Pick(p.Run, p.clients.volatile...))
	default:
		p.appendToken(simulate.Pick(p.Run, simKeys...), func() {})
	}
}

func (p *simProcess) randomRead() {
	if len(p.clients.volatile) > 0 && p.OneIn(3) {
		p.readVolatile(simulate.Pick(p.Run, p.clients.volatile...))
	} else {
		p.readTokens(simulate.Pick(p.Run, simKeys...), func() {})
	}
}

func (p *simProcess) appendToken(key string, acknowledged func()) {
	call := p.clients.ledger.BeginWrite(key)
	request := simRequest("APPEND", key, call.Token)
	switch p.clients.writeCount++; p.clients.writeCount % 8 {
	case 1, 2:
		request = p.withFootprint(simRequest("EVAL", declaringScript, "1", key, call.Token))
	case 3:
		request = p.withFootprint(simRequest("EVAL", undeclaringScript, "1", "unused", key, call.Token), "a")
	}
	if key == "pair" {
		request = sm.AppendMulti(nil, nil, []sm.MultiCommand{
			{Args: simulate.Args("APPEND", key, call.Token)}, {Args: simulate.Args("APPEND", "twin", call.Token)},
		})
	}
	p.submit(request, func(reply []byte, _ uint64, err error) {
		switch err {
		case nil:
			var length int
			_, err := fmt.Sscanf(string(bytes.TrimPrefix(reply, []byte("*2\r\n"))), ":%d", &length)
			p.Must(err)
			call.Appended(length)
			acknowledged()
			if p.OneIn(20) {
				p.onMoment(p.simMember)
			}
			if p.OneIn(4) { // the client reads its write at another member
				p.After(0, func() { p.anyMember().do(func(p *simProcess) { p.readTokens(key, func() {}) }) })
			}
		case ErrNotApplied:
			p.Reach("a write is refused for lack of a quorum")
			call.Refused()
		}
	})
}

func (p *simProcess) readTokens(key string, answered func()) {
	call := p.clients.ledger.BeginRead(key)
	p.read(key, func(value []byte) {
		if key == "pair" && !bytes.Equal(value, p.get("twin")) {
			p.Failf("member %d shows half of a transaction", p.id)
		}
		call.Read(value)
		answered()
	})
}

func (p *simProcess) setVolatile() {
	c, ttl := &p.clients, 1+p.faultDuration().Milliseconds()
	c.lastVolatile++
	k := &volatileKey{name: "v" + formatUint(c.lastVolatile), deadlineMin: p.machine.LogTime() + ttl}
	p.submit(simRequest("SET", k.name, "x", "PX", fmt.Sprint(ttl)), func(_ []byte, revision uint64, err error) {
		if err == nil {
			k.revision, k.deadlineMax = revision, max(p.machine.LogTime(), p.estimateLogTime())+ttl
			c.volatile = append(c.volatile[max(0, len(c.volatile)-3):], k)
		}
	})
}

// removeVolatile proposes what a node does for a key that it has chosen to evict or to expire.
func (p *simProcess) removeVolatile(k *volatileKey) {
	if p.OneIn(2) {
		p.submitInternal(command.ExpireKeys, k.name)
		return
	}
	k.mayBeEvicted = true
	p.submit(simRequest(command.EvictKeys, k.name, formatUint(k.revision)), func(_ []byte, revision uint64, _ error) {
		if revision != 0 {
			p.Reach("a key is evicted")
			k.isGone = true
		}
	})
}

func (p *simProcess) readVolatile(k *volatileKey) {
	wasGone := k.isGone
	p.read(k.name, func(value []byte) {
		switch exists, now := len(value) > 0, p.machine.LogTime(); {
		case exists && (wasGone || now > k.deadlineMax):
			p.Failf("member %d has key %s, which has expired or was evicted", p.id, k.name)
		case !exists && !k.mayBeEvicted && now < k.deadlineMin:
			p.Failf("member %d lacks key %s before its deadline", p.id, k.name)
		case !exists:
			k.isGone = true
		}
	})
}

// read takes the ways of package clients: a lease, a lease with the key filter, or ReadIndex.
func (p *simProcess) read(key string, done func(value []byte)) {
	r, h := p.replica, &p.history
	seen, losses := h.lastIndex(), h.losses
	if value, accepted := p.attemptRead(key); accepted {
		if r.machineIndex < seen {
			p.Reach("a script or transaction passes writes of other keys")
		}
		done(value)
		return
	}
	if r.IsCurrent() || p.isUnaffected(key) {
		if r.machineIndex < seen {
			p.Reach("a read passes writes of other keys")
		}
		done(p.get(key))
		return
	}
	r.ReadIndex(func(err error) {
		if err != nil || p.isDead || losses != h.losses {
			return
		}
		if r.machineIndex < seen {
			p.Failf("member %d reads entry %d, after %d was applied", p.id, r.machineIndex, seen)
		}
		done(p.get(key))
	})
}

// attemptRead sends half of the reads as a script, or in a transaction.
func (p *simProcess) attemptRead(key string) (value []byte, accepted bool) {
	a := sm.ReadAttempt{Proto: resp.RESP2, StepsMax: command.ReadAttemptStepsMax}
	get, eval := simCommands.Lookup([]byte("GET")), simCommands.Lookup([]byte("EVAL")).ReadVariant()
	switch p.clients.readCount++; p.clients.readCount % 6 {
	case 1:
		a.Reads = []sm.AttemptedRead{{Spec: get, Args: simulate.Args("GET", "unused")}, {Spec: get, Args: simulate.Args("GET", key)}}
	case 3:
		a.Reads = []sm.AttemptedRead{{Spec: eval, MayWrite: true, Args: simulate.Args("EVAL", declaringScript, "1", key)}}
	case 5:
		a.Reads = []sm.AttemptedRead{{Spec: eval, MayWrite: true, Args: simulate.Args("EVAL", undeclaringScript, "1", "unused", key)}}
	default:
		return nil, false
	}
	defer p.machine.RUnlock()
	accepted = p.machine.RLock() && a.Run(p.machine) && a.VisitKeys(func(db uint32, keys [][]byte) bool {
		logTime, current := p.replica.IsCurrentFor(db, keys)
		return current && p.machine.IsStableUntil(db, keys, logTime)
	})
	return simulate.BulkOf(a.Reads[len(a.Reads)-1].Reply), accepted
}

func (p *simProcess) isUnaffected(key string) bool {
	keys := simulate.Args(key)
	logTime, current := p.replica.IsCurrentFor(0, keys)
	defer p.machine.RUnlock()
	return p.machine.RLock() && current && p.machine.IsStableUntil(0, keys, logTime)
}

func (p *simProcess) get(key string) []byte {
	return simulate.BulkOf(simulate.Read(p.machine, simCommands, simulate.Args("GET", key)))
}
