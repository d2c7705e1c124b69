package clients

import (
	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
)

// pubsubCommands are the commands of subscribers, and PUBSUB. PUBLISH goes through the log, so it
// is in package command.
func pubsubCommands() []sessionCommand {
	const flags = command.PubSub | command.Loading | command.Stale
	const unsubscribes = flags | command.NoScript | command.AllowSubscribed
	const subscribes = unsubscribes | command.NeedsLeader
	one := func(name, syntax, summary, since, complexity string, arity command.Arity, flags command.Flags, f run) sessionCommand {
		return declare.WithComplexity(complexity, declare.WithScope(command.GroupScope, sessionCommand{
			Spec: declare.Spec(name, syntax, summary, since, "pubsub", arity, flags, acl.PubSub), Run: f,
		}))
	}
	sharded := func(c sessionCommand) sessionCommand {
		c.Keys = command.KeysFromTo(1, -1, 1).As("not_key")
		return c
	}
	help := declare.WithGroup("pubsub", declare.Help[*Session]("6.2.0", 0))
	channels := func(which command.ChannelArgs, c sessionCommand) sessionCommand {
		c.ChannelArgs = which
		return c
	}
	container := declare.Spec("PUBSUB", "", "Groups the subcommands that show subscriptions.", "2.8.0", "pubsub",
		command.AtLeast(2), 0, 0)
	container.Complexity = command.ContainerComplexity
	container.RedisDifference = "With `client-scope node` it covers only the node that is asked."
	return []sessionCommand{
		channels(command.AllAreChannels, one("SUBSCRIBE", "channel [channel ...]",
			"Starts delivering the messages of channels to this connection.", "2.0.0",
			"O(M) for M channels.", command.AtLeast(2), subscribes,
			subscribeHandler(byChannel, "subscribe"))),
		one("UNSUBSCRIBE", "[channel [channel ...]]", "Ends this connection's subscriptions to the named channels, or to all.", "2.0.0",
			"O(M) for M channels.", command.AtLeast(1), unsubscribes,
			unsubscribeHandler(byChannel, "unsubscribe")),
		channels(command.AllArePatterns, one("PSUBSCRIBE", "pattern [pattern ...]",
			"Starts delivering the messages of every channel whose name fits a glob pattern.", "2.0.0",
			"O(M) for M patterns.", command.AtLeast(2), subscribes,
			subscribeHandler(byPattern, "psubscribe"))),
		one("PUNSUBSCRIBE", "[pattern [pattern ...]]",
			"Ends this connection's subscriptions to the named patterns, or to all.", "2.0.0",
			"O(M) for M patterns.",
			command.AtLeast(1), unsubscribes, unsubscribeHandler(byPattern, "punsubscribe")),
		channels(command.AllAreChannels,
			sharded(one("SSUBSCRIBE", "shardchannel [shardchannel ...]", "Starts delivering what SPUBLISH sends to these channels.",
				"7.0.0",
				"O(M) for M channels.", command.AtLeast(2), subscribes,
				subscribeHandler(byShard, "ssubscribe")))),
		sharded(one("SUNSUBSCRIBE", "[shardchannel [shardchannel ...]]", "Undoes SSUBSCRIBE for the named channels, or for all.", "7.0.0",
			"O(M) for M channels.", command.AtLeast(1), unsubscribes,
			unsubscribeHandler(byShard, "sunsubscribe"))),
		{Spec: container, Subcommands: []sessionCommand{
			one("CHANNELS", "[pattern]", "Names the channels that have a subscriber.", "2.8.0",
				"O(N) for N channels with subscribers.",
				command.AtLeast(2), flags, channelsOf(byChannel)),
			help,
			one("NUMPAT", "", "Counts the different patterns that clients subscribe to.", "2.8.0",
				"O(P log P) for P patterns.", command.Exactly(2), flags, countPatterns),
			one("NUMSUB", "[channel [channel ...]]", "Counts the subscribers of each channel, without those of patterns.", "2.8.0",
				"O(M) for M channels.", command.AtLeast(2), flags,
				countSubscribers(byChannel)),
			one("SHARDCHANNELS", "[pattern]", "Names the shard channels that have a subscriber.", "7.0.0",
				"O(N) for N channels with subscribers.",
				command.AtLeast(2), flags, channelsOf(byShard)),
			one("SHARDNUMSUB", "[shardchannel [shardchannel ...]]", "Counts the subscribers of each shard channel.", "7.0.0",
				"O(M) for M channels.", command.AtLeast(2), flags,
				countSubscribers(byShard)),
		}},
	}
}

// subscribeHandler returns the handler of SUBSCRIBE, PSUBSCRIBE or SSUBSCRIBE.
func subscribeHandler(kind subscriptionKind, word string) run {
	return func(s *Session, args [][]byte) resp.Value {
		if s.transaction.running != nil && kind == byShard {
			return resp.Error("ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client")
		}
		var pushes []byte
		for _, name := range args[1:] {
			n := s.subscribe(kind, string(name))
			pushes = resp.Push(resp.BulkString(word), resp.Bulk(name), resp.Int(int64(n))).Append(pushes, s.proto)
		}
		return s.confirm(joins, pushes)
	}
}

// unsubscribeHandler returns the handler of UNSUBSCRIBE, PUNSUBSCRIBE or SUNSUBSCRIBE. A client
// without subscriptions gets one confirmation, with null for the channel.
func unsubscribeHandler(kind subscriptionKind, word string) run {
	return func(s *Session, args [][]byte) resp.Value {
		var pushes []byte
		push := func(name resp.Value, n int) {
			pushes = resp.Push(resp.BulkString(word), name, resp.Int(int64(n))).Append(pushes, s.proto)
		}
		for _, name := range args[1:] {
			push(resp.Bulk(name), s.unsubscribe(kind, string(name)))
		}
		if len(args) == 1 {
			for _, name := range s.subscriptionsOf(kind) {
				push(resp.BulkString(name), s.unsubscribe(kind, name))
			}
		}
		if len(pushes) == 0 {
			push(resp.Null(), s.subscriptionCount(kind))
		}
		return s.confirm(leaves, pushes)
	}
}

func channelsOf(kind subscriptionKind) run {
	return func(s *Session, args [][]byte) resp.Value {
		pattern := []byte("*")
		switch len(args) {
		case 2:
		case 3:
			pattern = args[2]
		default:
			return argv.WrongSubcommand("PUBSUB", args[1])
		}
		return namesReply(s.svc.pubSub.names(kind, pattern))
	}
}

func namesReply(names []string) resp.Value {
	list := make([]resp.Value, len(names))
	for i, name := range names {
		list[i] = resp.BulkString(name)
	}
	return resp.Array(list...)
}

func countSubscribers(kind subscriptionKind) run {
	return func(s *Session, args [][]byte) resp.Value {
		return countsReply(args[2:], func(i int) int64 { return s.svc.pubSub.count(kind, args[2+i]) })
	}
}

func countsReply(names [][]byte, count func(i int) int64) resp.Value {
	list := make([]resp.Value, 0, 2*len(names))
	for i, name := range names {
		list = append(list, resp.Bulk(name), resp.Int(count(i)))
	}
	return resp.Array(list...)
}

func countPatterns(s *Session, _ [][]byte) resp.Value {
	return resp.Int(int64(s.svc.pubSub.len(byPattern)))
}
