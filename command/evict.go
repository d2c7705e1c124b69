package command

import (
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// EvictKeys names the internal command that evicts keys: "key revision [key revision ...]". It
// deletes the keys of the request's database that have not changed since their revision.
const EvictKeys = " EVICT"

// AnyRevision makes EvictKeys delete a key that exists, from keyspace.SemanticsOfDroppedStores on.
const AnyRevision = "0"

// evictions declares the command by which nodes evict keys.
func evictions() []Spec {
	return []Spec{
		{Name: EvictKeys, SinceVersion: "redoubt", DocGroup: "redoubt",
			Syntax:     "key revision [key revision ...]",
			Summary:    "End keys chosen to make room.",
			Complexity: "O(K) for K keys.",
			Arity:      AtLeast(3), Keys: KeysFromTo(1, -1, 2), Flags: Internal | Fast | RealStoreOnly, UsesOnlyNamedKeys: true,
			Write: evictKeys},
	}
}

func evictKeys(c *WriteCall) (resp.Value, error) {
	if c.Len()%2 == 0 {
		return resp.None, errSyntax
	}
	for i := 1; i < c.Len(); i += 2 {
		mod, err := c.revision(i + 1)
		if err != nil && (string(c.At(i+1)) != AnyRevision || !c.Tx.Since(keyspace.SemanticsOfDroppedStores)) {
			return resp.None, err
		}
		c.Tx.Evict(c.At(i), mod)
	}
	return resp.OK(), nil
}
