package conf

import "math"

func etcdDirectives() []Directive {
	return []Directive{
		{Name: "etcd-port", Kind: Integer, Max: portMax, Default: "0", Scope: Node, Meaning: Active,
			Summary: "Port for [etcd's clients](etcd.md), on the addresses of `bind`; 0 is none. etcd's own is 2379."},
		{Name: "etcd-tls", Kind: Bool, Default: "no", Scope: Node, Meaning: Active,
			Summary: "Whether that port speaks TLS, with the certificates and rules of `tls-port`."},
		{Name: "etcd-advertise-url", Kind: String, Unset: true, Scope: Node, Meaning: Active,
			Summary: "URL of this node in the list of members that etcd's clients get. If it is not set, it has the host at which " +
				"Redis' clients reach the node, and `etcd-port`."},
		{Name: "etcd-database", Kind: Integer, Max: math.MaxInt32 - 1, Default: "0", Scope: Cluster, Meaning: Active,
			Summary: "The database whose strings are the keys of etcd's clients."},
		{Name: "etcd-max-request-size", Kind: Memory, Min: 1 << 10, Max: 512 << 20, Default: "1536kb", Scope: Node, Meaning: Active,
			Summary: "Largest write of etcd's clients. `max-request-size` holds too."},
		{Name: "etcd-max-txn-ops", Kind: Integer, Min: 1, Max: 1 << 16, Default: "128", Scope: Node, Meaning: Active,
			Summary: "Most compares, and most operations of each branch, in a Txn of etcd's clients."},
		{Name: "etcd-progress-interval", Kind: Duration, Min: 100, Max: math.MaxInt32, Default: "5000", Scope: Node, Meaning: Active,
			Summary: "Milliseconds without an event after which a watch of an etcd client is sent the newest revision, if it has " +
				"asked for that."},
	}
}
