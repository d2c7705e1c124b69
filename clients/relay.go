package clients

import (
	"bytes"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/internal/replyqueue"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/keyspace/subscribers"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards/router"
	"github.com/redoubt-db/redoubt/sm"
)

// If the shards are one server, the reply to a request that has published waits until the other
// shards have its messages, and then counts their subscribers too. It waits in the session's
// output, so the next commands run meanwhile. See shards/relay.go.

const (
	// relayedBytesMax is how far a node's publishers may be ahead of the other shards together.
	// Beyond it each waits for its earlier messages, or the backlog would make a shard seem down.
	relayedBytesMax = 1 << 20
	relayOverhead   = 256 // bytes that each request counts in addition to its messages
)

// relay sends the messages of an op to the other shards. It reports whether it has taken the reply.
func relay(s *Session, op *sm.LocalOp, reply []byte, mute bool) bool {
	l, list := s.loop, op.Relayed
	publishers := l.publishersOfMulti
	if l.publishersOfMulti = nil; s.closed || !spansShards(s) {
		s.svc.node.Shards.Relay(list, nil)
		return false
	}
	size, isPublish := relayOverhead, op.Spec != nil && op.Spec.Flags&command.PubSub != 0
	for _, m := range list {
		size += len(m.Channel) + len(m.Payload)
	}
	s.pending.writes, s.lastWriteRev = s.pending.writes-1, max(s.lastWriteRev, op.Rev)
	s.sharding.relayedBytes += size
	s.svc.relayedBytes.Add(int64(size))
	p := &replyqueue.Provisional{}
	if !mute && !s.input.isGone {
		p.Reply = bytes.Clone(reply)
	}
	add := func(resp.Value) bool {
		s.replies.AddProvisional(p)
		s.recordReply(len(p.Reply))
		l.markDirty(s)
		return true
	}
	isDeferred := !mayHoldOutput(s)
	if isDeferred {
		s.sharding.awaitedRelays++
	}
	if isDeferred || s.pending.reads > 0 {
		s.appendDeferred(readOp{session: s, replyIsReady: true, onReply: add})
	} else {
		add(resp.None)
	}
	s.svc.node.Shards.Relay(list, func(receivers []int64) {
		s.svc.relayedBytes.Add(-int64(size))
		l.post(func() {
			switch {
			case len(receivers) != len(list) || p.Reply == nil:
			case isPublish:
				p.Reply = addCount(p.Reply, receivers[0])
			case publishers != nil:
				p.Reply = addCounts(p.Reply, publishers, list, receivers)
			}
			if isDeferred {
				s.sharding.awaitedRelays--
			}
			p.IsFinal, s.sharding.relayedBytes = true, s.sharding.relayedBytes-size
			l.markDirty(s)
		})
	})
	return true
}

// mayHoldOutput reports whether a reply may wait in the session's output. Messages would wait
// behind it, a redirected invalidation would pass the old value, and later replies would count
// against client-output-buffer-limit. In those cases it waits among the deferred reads instead.
func mayHoldOutput(s *Session) bool {
	limit := s.svc.limits.Load().OutputLimit
	return !s.isSubscriber() && s.clientCache == nil && limit.Hard == 0 && limit.Soft == 0
}

// waitsForRelays reports whether a command has to wait until other shards have earlier messages of
// its session. Those that this node sends keep their order anyway, but another node's would not.
func waitsForRelays(s *Session, t *slot.Table, e *commandEntry, args [][]byte) bool {
	if needsEarlierOutput(queuedCommand{e, args}) ||
		e.FullName == "exec" && s.transaction.queued != nil && s.transaction.hasQueued(needsEarlierOutput) {
		return true
	}
	mayPublish := func(q queuedCommand) bool {
		return q.cmd.Flags&command.PubSub != 0 && q.cmd.Write != nil ||
			q.cmd.ScriptSource != 0 && s.svc.machine.Scripting().MayPublish(q.args)
	}
	if s.transaction.queued == nil && !mayPublish(queuedCommand{e, args}) ||
		s.transaction.queued != nil && (e.FullName != "exec" || !s.transaction.hasQueued(mayPublish)) {
		return false
	}
	n, err := s.slotOf(e, args)
	return s.svc.relayedBytes.Load() >= relayedBytesMax || err != nil || n != slot.None && !t.Serves(n)
}

// needsEarlierOutput reports whether a command must not run while replies wait in the output.
// SHUTDOWN or RESET could lose them, and CLIENT TRACKING changes mayHoldOutput.
func needsEarlierOutput(q queuedCommand) bool {
	if q.cmd.IsSession() {
		return q.cmd.Flags&command.Inert == 0 && q.cmd.ACLCategories&acl.Transaction == 0 && q.cmd.FullName != "select"
	}
	return q.cmd.Flags&command.Admin != 0
}

// addCounts is addCount for the reply to a transaction.
func addCounts(reply []byte, publishers map[int]subscribers.Topic, list []keyspace.PubSubMessage, receivers []int64) []byte {
	counts := map[subscribers.Topic]int64{}
	for i, m := range list {
		counts[topicOf(m.Channel, m.Sharded)] = receivers[i]
	}
	elements := router.Elements(reply)
	reply = resp.AppendHeader(nil, '*', len(elements))
	for i, element := range elements {
		if topic, ok := publishers[i]; ok {
			element = addCount(element, counts[topic])
		}
		reply = append(reply, element...)
	}
	return reply
}

// publishersOf returns the channels of the PUBLISH commands in the session's oldest transaction, by
// their positions. It is nil if there are none, or if the reply is in pieces.
func publishersOf(s *Session, op *sm.LocalOp) (channels map[int]subscribers.Topic) {
	if op.Relayed == nil || op.LongReply != nil {
		return nil
	}
	for i, q := range s.pending.multis[0].commands {
		if changesSubscriptions(q.cmd) { // it has several replies
			return nil
		}
		if q.cmd.Flags&command.PubSub != 0 && q.cmd.Write != nil {
			if channels == nil {
				channels = map[int]subscribers.Topic{}
			}
			channels[i] = topicOf(q.args[1], q.cmd.FullName == "spublish")
		}
	}
	return channels
}

func topicOf(channel []byte, isSharded bool) subscribers.Topic {
	if isSharded {
		return subscribers.Topic{Kind: byShard, Name: string(channel)}
	}
	return subscribers.Topic{Kind: byChannel, Name: string(channel)}
}

func addCount(reply []byte, more int64) []byte {
	if len(reply) == 0 || reply[0] != ':' {
		return reply
	}
	n, _ := router.SplitHeader(reply)
	return resp.Int(int64(n) + more).Encode(resp.RESP2)
}
