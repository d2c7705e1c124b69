package command

import (
	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/keyspace/subscribers"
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
			RedisDifference: "With `client-scope node` it counts only the subscribers of the node that was asked, and in scripts none.",
			Arity:           Exactly(3), ChannelArgs: FirstIsChannel, Flags: flags, ACLCategories: acl.PubSub,
			Write: publish, WriteSize: Bounded(), InShards: OwnShard}, // the message is relayed to the others
		{Name: "SPUBLISH", SinceVersion: "7.0.0", DocGroup: "pubsub",
			Syntax:          "shardchannel message",
			Summary:         "Send a message to those who used SSUBSCRIBE for the channel.",
			Complexity:      "O(S) on each node, for S receivers.",
			RedisDifference: "It counts as PUBLISH does.",
			Arity:           Exactly(3), Keys: KeyAt(1).As("not_key"), ChannelArgs: FirstIsChannel, Flags: flags, ACLCategories: acl.PubSub,
			Write: publishSharded, WriteSize: Bounded()},
	}
}

// ReportSubscribers is the internal command that applies an encoded subscribers.Report. It replies
// 1, or 0 if the report had no effect.
const ReportSubscribers = " SUBSCRIBERS"

// reportSubscribersCommand names no keys and uses none, so it delays no read of keys.
func reportSubscribersCommand() Spec {
	return Spec{Name: ReportSubscribers, SinceVersion: "redoubt", DocGroup: "redoubt",
		Syntax:     "report",
		Summary:    "Set a member's counts of subscribers.",
		Complexity: "O(M) for M counts.",
		Arity:      Exactly(2), Flags: Internal | RealStoreOnly, UsesOnlyNamedKeys: true, SemanticsMin: keyspace.SemanticsOfClientScope,
		Write: reportSubscribers}
}

func reportSubscribers(c *WriteCall) (resp.Value, error) {
	r, err := subscribers.Decode(c.At(1))
	switch {
	case err != nil:
		return resp.None, errSyntax
	case keyspace.ReportSubscribers(c.Tx, r, !c.DiscardReply):
		return resp.Int(1), nil
	}
	return resp.Int(0), nil
}

// stepsPerPattern is what a script pays for each subscribed pattern when it calls PUBLISH.
const stepsPerPattern = 5

// receiverSteps returns the cost of counting the receivers of a script's message.
func receiverSteps(tx *keyspace.Tx, spec *Spec) keyspace.StepCount {
	if group := keyspace.GroupSubscribers(tx); group != nil && spec.Name == "PUBLISH" {
		return keyspace.StepCount(group.PatternsCompared() * stepsPerPattern)
	}
	return 0
}

func publish(c *WriteCall) (resp.Value, error)        { return c.publish(false) }
func publishSharded(c *WriteCall) (resp.Value, error) { return c.publish(true) }

func (c *WriteCall) publish(sharded bool) (resp.Value, error) {
	c.Tx.Publish(c.At(1), c.At(2), sharded)
	keyspace.Relay(c.Tx, c.At(1), c.At(2), sharded)
	if group := keyspace.GroupSubscribers(c.Tx); group != nil && !c.DiscardReply {
		return resp.Int(group.Receivers(c.At(1), sharded)), nil
	}
	if c.CountSubscribers == nil {
		return resp.Int(0), nil
	}
	return resp.Int(c.CountSubscribers(c.At(1), sharded)), nil
}
