package command

import (
	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/resp"
)

// Publishing are the commands that send messages. A message travels in the log with the writes of
// its connection, so it arrives after them on every node. It is not stored and gets no revision.
// The server keeps track of the subscribers.
func Publishing() []Spec {
	const flags = PubSub | Loading | Stale | Fast | MayReplicate
	return []Spec{
		{Name: "PUBLISH", SinceVersion: "2.0.0", DocGroup: "pubsub",
			Syntax:          "channel message",
			Summary:         "Send a message to a channel's subscribers on every node.",
			Complexity:      "O(S + P) on each node, for S receivers and P subscribed patterns.",
			RedisDifference: "Subscribers of all nodes get the message; the reply counts those of the node that was asked.",
			Arity:           Exactly(3), ChannelArgs: FirstIsChannel, Flags: flags, ACLCategories: acl.PubSub,
			Write: publish, WriteSize: Bounded()},
		{Name: "SPUBLISH", SinceVersion: "7.0.0", DocGroup: "pubsub",
			Syntax:          "shardchannel message",
			Summary:         "Send a message to those who used SSUBSCRIBE for the channel.",
			Complexity:      "O(S) on each node, for S receivers.",
			RedisDifference: "The reply counts the subscribers of the node that was asked.",
			Arity:           Exactly(3), Keys: KeyAt(1).As("not_key"), ChannelArgs: FirstIsChannel, Flags: flags, ACLCategories: acl.PubSub,
			Write: publishSharded, WriteSize: Bounded()},
	}
}

func publish(c *WriteCall) (resp.Value, error)        { return c.publish(false) }
func publishSharded(c *WriteCall) (resp.Value, error) { return c.publish(true) }

func (c *WriteCall) publish(sharded bool) (resp.Value, error) {
	c.Tx.Publish(c.At(1), c.At(2), sharded)
	if !sharded {
		c.Tx.Relay(c.At(1), c.At(2))
	}
	if c.CountSubscribers == nil {
		return resp.Int(0), nil
	}
	return resp.Int(c.CountSubscribers(c.At(1), sharded)), nil
}
