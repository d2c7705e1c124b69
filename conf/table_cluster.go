package conf

import (
	"errors"
	"fmt"
	"math"
)

const (
	whyCluster  = "There is no cluster bus: Raft decides about members, and RAFT SHARD about slots."
	hostnameMax = 256 // Redis' NET_HOST_STR_LEN: a hostname must be shorter
)

func clusterDirectives() []Directive {
	return []Directive{
		{Name: "cluster-enabled", Kind: Bool, Default: "no", Scope: Node, Meaning: Active,
			Summary: "Whether the group shows itself to clients as a shard of a Redis Cluster, whose master is the leader; the same on " +
				"all members. Without it, a node in a cluster of several shards forwards commands."},
		{Name: "cluster-config-file", Kind: String, Default: "nodes.conf", Scope: Node, Meaning: Active,
			Summary: "Redis' file of nodes, which is never written. With `cluster-enabled`, a first start is refused if it gives slots " +
				"to other masters."},
		{Name: "cluster-node-timeout", Kind: Integer, Max: math.MaxInt64, Default: "15000", Scope: Node, Mutable: true,
			Meaning: AcceptedWithNotice, Why: whyCluster},
		{Name: "cluster-port", Kind: Integer, Max: portMax, Default: "0", Scope: Node, Meaning: AcceptedWithNotice,
			Why: "Members meet on raft-port."},
		{Name: "cluster-replica-validity-factor", Aliases: []string{"cluster-slave-validity-factor"}, Kind: Integer, Max: math.MaxInt32,
			Default: "10", Scope: Node, Mutable: true, Meaning: AcceptedWithNotice, Why: whyCluster},
		{Name: "cluster-migration-barrier", Kind: Integer, Max: math.MaxInt32, Default: "1", Scope: Node, Mutable: true,
			Meaning: AcceptedWithNotice, Why: whyCluster},
		{Name: "cluster-allow-replica-migration", Kind: Bool, Default: "yes", Scope: Node, Mutable: true, Meaning: AcceptedWithNotice,
			Why: whyCluster},
		{Name: "cluster-require-full-coverage", Kind: Bool, Default: "yes", Scope: Node, Mutable: true, Meaning: Active,
			Summary: "Whether `cluster_state` is `fail` while slots of any shard are not served. The other slots are served either way."},
		{Name: "cluster-replica-no-failover", Aliases: []string{"cluster-slave-no-failover"}, Kind: Bool, Default: "no", Scope: Node,
			valkeyValues: []string{"if-empty"}, Mutable: true, Meaning: AcceptedWithNotice, Why: whyCluster},
		{Name: "cluster-allow-reads-when-down", Kind: Bool, Default: "no", Scope: Node, Mutable: true, Meaning: AcceptedWithNotice,
			Why: "READONLY and read-consistency allow reads without a quorum."},
		{Name: "cluster-allow-pubsubshard-when-down", Kind: Bool, Default: "yes", Scope: Node, Mutable: true, Meaning: AcceptedWithNotice,
			Why: whyCluster},
		{Name: "cluster-link-sendbuf-limit", Kind: Memory, Default: "0", Scope: Node, Mutable: true, Meaning: AcceptedWithNotice,
			Why: whyCluster},
		{Name: "cluster-announce-ip", Kind: String, Unset: true, Scope: Node, Mutable: true, Meaning: Active,
			Summary: "Address or name at which other members and clients reach this node. If it is not set, that is the address of " +
				"`raft-bind` or `bind`."},
		{Name: "cluster-announce-hostname", Kind: String, Unset: true, Scope: Node, Mutable: true, Meaning: Active,
			Summary:  "Name of this node in CLUSTER NODES, SLOTS and SHARDS. Members do not use it to reach each other.",
			validate: validHostname},
		{Name: "cluster-announce-port", Kind: Integer, Max: portMax, Default: "0", Scope: Node, Mutable: true, Meaning: Active,
			Summary: "Client port that this node announces to others; 0 is `port`."},
		{Name: "cluster-announce-tls-port", Kind: Integer, Max: portMax, Default: "0", Scope: Node, Mutable: true,
			Meaning: AcceptedWithNotice, Why: whyCluster},
		{Name: "cluster-announce-bus-port", Kind: Integer, Max: portMax, Default: "0", Scope: Node, Mutable: true, Meaning: Active,
			Summary: "Raft port that this node announces to others; 0 is `raft-port`."},
		{Name: "cluster-preferred-endpoint-type", Kind: Enum, Values: []string{"ip", "hostname", "unknown-endpoint"}, Default: "ip",
			Scope: Node, Mutable: true, Meaning: Active,
			Summary: "How this node names others in MOVED, CLUSTER SLOTS and SHARDS. A node without a hostname is named by its address."},
	}
}

// validHostname has Redis' texts.
func validHostname(value string) error {
	if len(value) >= hostnameMax {
		return fmt.Errorf("Hostnames must be less than %d characters", hostnameMax)
	}
	for _, c := range []byte(lowerASCII(value)) {
		if (c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '-' && c != '.' {
			return errors.New("Hostnames may only contain alphanumeric characters, hyphens or dots")
		}
	}
	return nil
}
