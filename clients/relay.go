package clients

import (
	"bytes"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace/subscribers"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards/router"
	"github.com/redoubt-db/redoubt/sm"
)

// If the shards are one server, the reply to a request that has published waits until the other
// shards have its messages, and then counts their subscribers too. It waits among the deferred
// reads, which keep the later replies in order. See shards/relay.go.

// relay sends the messages of an op to the other shards. It reports whether it has taken the reply.
func relay(s *Session, op *sm.LocalOp, reply []byte, mute bool) bool {
	l, list := s.loop, op.Relayed
	publishers := l.publishersOfMulti
	if l.publishersOfMulti = nil; s.closed || !spansShards(s) {
		s.svc.node.Shards.Relay(list, nil)
		return false
	}
	reply = bytes.Clone(reply)
	isPublish := op.Spec != nil && op.Spec.Flags&command.PubSub != 0
	s.pending.writes, s.lastWriteRev = s.pending.writes-1, max(s.lastWriteRev, op.Rev)
	s.sharding.awaitedRelays++
	s.appendDeferred(readOp{session: s, replyIsReady: true, onReply: func(resp.Value) bool {
		if !mute && !s.input.isGone {
			s.replies.AddEncoded(reply)
			s.recordReply(len(reply))
		}
		return true
	}})
	s.svc.node.Shards.Relay(list, func(receivers []int64) {
		l.post(func() {
			switch {
			case len(receivers) != len(list):
			case isPublish:
				reply = addCount(reply, receivers[0])
			case publishers != nil:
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
			}
			s.sharding.awaitedRelays--
			l.markDirty(s)
		})
	})
	return true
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
