package conf

import "math"

// typeDirectives change the answers of OBJECT ENCODING, and where XADD ~ trims. So all nodes must
// agree on them.
func typeDirectives() []Directive {
	return []Directive{
		{Name: "hash-max-listpack-entries", Aliases: []string{"hash-max-ziplist-entries"}, Kind: Integer, Max: math.MaxInt64,
			Default: "512", Scope: Cluster, Mutable: true, Meaning: Active,
			Summary: "Largest number of fields of a hash for which OBJECT ENCODING says listpack."},
		{Name: "hash-max-listpack-value", Aliases: []string{"hash-max-ziplist-value"}, Kind: Memory, Max: math.MaxInt64, Default: "64",
			Scope: Cluster, Mutable: true, Meaning: Active,
			Summary: "Largest field or value of a hash for which OBJECT ENCODING says listpack."},
		{Name: "list-max-listpack-size", Aliases: []string{"list-max-ziplist-size"}, Kind: Integer, Min: math.MinInt32, Max: math.MaxInt32,
			Default: "-2", Scope: Cluster, Mutable: true, Meaning: Active,
			Summary: "Largest list for which OBJECT ENCODING says listpack: a number of items, or -1 to -5 for 4, 8, 16, 32 and 64 kB."},
		{Name: "list-compress-depth", Kind: Integer, Max: math.MaxInt32, Default: "0", Scope: Cluster, Mutable: true,
			Meaning: AcceptedWithNotice,
			Why:     "Lists are not compressed in memory."},
		{Name: "set-max-intset-entries", Kind: Integer, Max: math.MaxInt64, Default: "512", Scope: Cluster, Mutable: true, Meaning: Active,
			Summary: "Largest number of members of a set of integers for which OBJECT ENCODING says intset."},
		{Name: "set-max-listpack-entries", Kind: Integer, Max: math.MaxInt64, Default: "128", Scope: Cluster, Mutable: true,
			Meaning: Active,
			Summary: "Largest number of members of any other set for which OBJECT ENCODING says listpack, and SSCAN returns all at once."},
		{Name: "set-max-listpack-value", Kind: Integer, Max: math.MaxInt64, Default: "64", Scope: Cluster, Mutable: true, Meaning: Active,
			Summary: "Largest member of such a set, in bytes."},
		{Name: "zset-max-listpack-entries", Aliases: []string{"zset-max-ziplist-entries"}, Kind: Integer, Max: math.MaxInt64,
			Default: "128", Scope: Cluster, Mutable: true, Meaning: Active,
			Summary: "Largest number of members of a sorted set for which OBJECT ENCODING says listpack."},
		{Name: "zset-max-listpack-value", Aliases: []string{"zset-max-ziplist-value"}, Kind: Memory, Max: math.MaxInt64, Default: "64",
			Scope: Cluster, Mutable: true, Meaning: Active,
			Summary: "Largest member of a sorted set for which OBJECT ENCODING says listpack."},
		{Name: "hll-sparse-max-bytes", Kind: Memory, Max: math.MaxInt64, Default: "3000", Scope: Cluster, Mutable: true, Meaning: Active,
			Summary: "Size up to which a HyperLogLog is kept sparse."},
		{Name: "stream-node-max-bytes", Kind: Memory, Max: math.MaxInt64, Default: "4096", Scope: Cluster, Mutable: true, Meaning: Active,
			Summary: "Bytes of entries that XADD and XTRIM with ~ remove together, even if they are fewer than stream-node-max-entries; " +
				"0 is no limit."},
		{Name: "stream-node-max-entries", Kind: Integer, Max: math.MaxInt64, Default: "100", Scope: Cluster, Mutable: true, Meaning: Active,
			Summary: "Entries of a stream that XADD and XTRIM with ~ remove together."},
	}
}
