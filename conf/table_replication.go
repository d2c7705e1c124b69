package conf

import "math"

const whyReplication = "There is no primary that replicas copy; the members of a cluster share one Raft log."

func replicationDirectives() []Directive {
	return []Directive{
		{Name: "replicaof", Aliases: []string{"slaveof"}, Kind: HostPort, Unset: true, Default: "no one", Scope: Node, Meaning: Active,
			Summary: "Server from which the group [replicates](from-redis.md#from-a-running-server), until REPLICAOF NO ONE or until the " +
				"line is removed."},
		{Name: "masterauth", Kind: String, Unset: true, Scope: Node, Mutable: true, Sensitive: true, Meaning: Active,
			Summary: "Password with which this node logs in to the server of `replicaof`. It is also the default of `join-password`."},
		{Name: "masteruser", Kind: String, Unset: true, Scope: Node, Mutable: true, Sensitive: true, Meaning: Active,
			Summary: "User name with which this node logs in to the server of `replicaof`; none is the default user. It is also the " +
				"default of `join-user`."},
		{Name: "replica-serve-stale-data", Aliases: []string{"slave-serve-stale-data"}, Kind: Bool, Default: "yes", Scope: Node,
			Mutable: true, Meaning: Active,
			Summary: "With no, clients get MASTERDOWN while the link to the server of `replicaof` is down. Members other than the leader " +
				"notice that after `repl-timeout`."},
		{Name: "replica-read-only", Aliases: []string{"slave-read-only"}, Kind: Bool, Default: "yes", Scope: Node, Mutable: true,
			Meaning: Active,
			Summary: "Every member accepts writes, whatever the value. With no, every member also tells StackExchange.Redis that it " +
				"is a master, since that library writes nowhere else."},
		{Name: "replica-priority", Aliases: []string{"slave-priority"}, Kind: Integer, Max: math.MaxInt32, Default: "100", Scope: Node,
			Mutable: true, Meaning: Active,
			Summary: "What INFO tells Sentinels; with 0 they never promote this node. It has no effect on elections in the group."},
		{Name: "replica-announced", Kind: Bool, Default: "yes", Scope: Node, Mutable: true, Meaning: Active,
			Summary: "With no, Sentinels do not name this node to clients that ask for replicas."},
		{Name: "replica-announce-ip", Aliases: []string{"slave-announce-ip"}, Kind: String, Unset: true, Scope: Node, Mutable: true,
			Meaning: AcceptedWithNotice, Why: whyReplication},
		{Name: "replica-announce-port", Aliases: []string{"slave-announce-port"}, Kind: Integer, Max: portMax, Default: "0", Scope: Node,
			Mutable: true, Meaning: Active,
			Summary: "Client port that this node tells the server of `replicaof`; 0 is `port`."},
		{Name: "replica-ignore-maxmemory", Aliases: []string{"slave-ignore-maxmemory"}, Kind: Bool, Default: "yes", Scope: Node,
			Mutable: true, Meaning: AcceptedWithNotice, Why: whyReplication},
		{Name: "replica-ignore-disk-write-errors", Kind: Bool, Default: "no", Scope: Node, Mutable: true, Meaning: AcceptedWithNotice,
			Why: "A node that cannot write its log stops."},
		{Name: "replica-lazy-flush", Aliases: []string{"slave-lazy-flush"}, Kind: Bool, Default: "no", Scope: Node, Mutable: true,
			Meaning: AcceptedWithNotice, Why: whyReplication},
		{Name: "repl-diskless-sync", Kind: Bool, Default: "yes", Scope: Node, Mutable: true, Meaning: AcceptedWithNotice,
			Why: whyReplication},
		{Name: "repl-diskless-sync-delay", Kind: Integer, Max: math.MaxInt32, Default: "5", Scope: Node, Mutable: true,
			Meaning: AcceptedWithNotice, Why: whyReplication},
		{Name: "repl-diskless-sync-max-replicas", Kind: Integer, Max: math.MaxInt32, Default: "0", Scope: Node, Mutable: true,
			Meaning: AcceptedWithNotice, Why: whyReplication},
		{Name: "repl-diskless-load", Kind: Enum, Values: []string{"disabled", "on-empty-db", "swapdb"}, Default: "disabled", Scope: Node,
			Mutable: true, Meaning: AcceptedWithNotice, Why: whyReplication},
		{Name: "repl-disable-tcp-nodelay", Kind: Bool, Default: "no", Scope: Node, Mutable: true, Meaning: AcceptedWithNotice,
			Why: whyReplication},
		{Name: "repl-ping-replica-period", Aliases: []string{"repl-ping-slave-period"}, Kind: Integer, Min: 1, Max: math.MaxInt32,
			Default: "10", Scope: Node, Mutable: true, Meaning: AcceptedWithNotice, Why: whyReplication},
		{Name: "repl-timeout", Kind: Integer, Min: 1, Max: math.MaxInt32, Default: "60", Scope: Node, Mutable: true, Meaning: Active,
			Summary: "Seconds of silence after which the link to the server of `replicaof` counts as lost."},
		{Name: "repl-backlog-size", clampMin: 16 << 10, clampMax: math.MaxInt64, Kind: Memory, Min: 1, Max: math.MaxInt64, Default: "1mb",
			Scope: Node, Mutable: true, Meaning: AcceptedWithNotice, Why: whyReplication},
		{Name: "repl-backlog-ttl", Kind: Integer, Max: math.MaxInt64, Default: "3600", Scope: Node, Mutable: true,
			Meaning: AcceptedWithNotice, Why: whyReplication},
		{Name: "min-replicas-to-write", Aliases: []string{"min-slaves-to-write"}, Kind: Integer, Max: math.MaxInt32, Default: "0",
			Scope: Node, Mutable: true, Meaning: Active,
			Summary: "Writes, also those of scripts, get NOREPLICAS while this node has fewer replicas. The other members count, " +
				"except local ones, and so do groups that replicate from this node. A write always needs a quorum too."},
		{Name: "min-replicas-max-lag", Aliases: []string{"min-slaves-max-lag"}, Kind: Integer, Max: math.MaxInt32, Default: "10",
			Scope: Node, Mutable: true, Meaning: Active,
			Summary: "Seconds of silence, at least 3, after which a replica no longer counts; 0 turns `min-replicas-to-write` off."},
		{Name: "propagation-error-behavior", Kind: Enum, Values: []string{"ignore", "panic", "panic-on-replicas"}, Default: "ignore",
			Scope: Node, Mutable: true, Meaning: AcceptedWithNotice, Why: whyReplication},
	}
}
