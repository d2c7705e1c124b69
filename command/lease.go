package command

import (
	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// Leases are the commands on shared leases.
func Leases() []Spec {
	return []Spec{{Name: "LEASE", SinceVersion: "redoubt", DocGroup: "redoubt",
		Summary:    "Groups the subcommands for shared leases.",
		Complexity: ContainerComplexity,
		Arity:      AtLeast(2), Flags: RealStoreOnly,
		Subcommands: leaseCommands()}}
}

func leaseCommands() []Spec {
	sub := func(s Spec) Spec {
		s.SinceVersion = "redoubt"
		s.DocGroup = "redoubt"
		s.ACLCategories |= acl.Keyspace
		s.Flags |= NoScript | RealStoreOnly
		return s
	}
	return []Spec{
		sub(Spec{Name: "GRANT",
			Syntax:     "ttl-ms [ID id]",
			Summary:    "Make a lease with a time to live in milliseconds and return its id, which is random unless given.",
			Complexity: "O(log L) for L leases.",
			Arity:      Between(3, 5), Flags: Fast | DenyOOM | SingleShardOnly,
			Write: leaseGrant, WriteSize: Bounded()}),
		sub(Spec{Name: "KEEPALIVE",
			Syntax:     "id",
			Summary:    "Give a lease its full time to live again; return that time in milliseconds.",
			Complexity: "O(log L) for L leases.",
			Arity:      Exactly(3), Flags: Fast,
			Write: leaseKeepAlive, WriteSize: Bounded(), LeaseIDs: leaseOfSubcommand, InShards: OwnShard}),
		sub(Spec{Name: "REVOKE",
			Syntax:     "id",
			Summary:    "End a lease and delete its keys in one revision; return the number of keys.",
			Complexity: "O(K) for K attached keys.",
			Arity:      Exactly(3),
			Write:      leaseRevoke, WriteSize: Bounded(), InShards: OwnShard, Permissions: Permissions{LeaseKeys: accessOfRevoke}}),
		sub(Spec{Name: "TTL",
			Syntax:     "id [KEYS]",
			Summary:    "Return the remaining and the granted time of a lease in milliseconds, and the keys attached to it.",
			Complexity: "O(1), or O(K) to list K attached keys.",
			Arity:      Between(3, 4), Flags: NoHistory,
			Read: leaseTTL, InShards: OwnShard, Permissions: Permissions{LeaseKeys: accessOfTTL}}),
		sub(Spec{Name: "LIST",
			Summary:    "List the ids of all leases.",
			Complexity: "O(L) for L leases.",
			Arity:      Exactly(2), Flags: NoHistory,
			Read: leaseList, ReadSize: ReadSize{Keys: ManyKeys}, InShards: OwnShard}),
		sub(Spec{Name: "ATTACH",
			Syntax:     "id key [key ...]",
			Summary:    "Attach keys to a lease, which replaces any other deadline; return how many were not attached before.",
			Complexity: "O(K) for K keys.",
			Arity:      AtLeast(4), Keys: KeysFromTo(3, -1, 1), Flags: Fast,
			Write: leaseAttach, WriteSize: Bounded(), LeaseIDs: leaseOfSubcommand}),
		sub(Spec{Name: "DETACH",
			Syntax:     "key [key ...]",
			Summary:    "Detach keys from their lease, so that they stay when it ends; return how many were attached.",
			Complexity: "O(K) for K keys.",
			Arity:      AtLeast(3), Keys: KeysFromTo(2, -1, 1), Flags: Fast,
			Write: leaseDetach, WriteSize: Bounded()}),
		sub(Spec{Name: "HELP",
			Summary:    HelpSummary,
			Complexity: "O(1)",
			Arity:      Exactly(2), Flags: Loading | Stale | Immediate,
			Read: helpOf(Leases, "LEASE")}),
	}
}

func leaseGrant(c *WriteCall) (resp.Value, error) {
	ttl, err := c.Int(2)
	if err != nil {
		return resp.None, err
	}
	var id uint64
	if c.Len() > 3 {
		if c.Len() != 5 || !c.Is(3, "ID") {
			return resp.None, errSyntax
		}
		if id, err = c.leaseID(4); err != nil {
			return resp.None, err
		}
	}
	if id, err = c.Tx.Grant(id, ttl); err != nil {
		return resp.None, err
	}
	return resp.Int(int64(id)), nil
}

// leaseID returns argument i as the id of a lease.
func (a args) leaseID(i int) (uint64, error) {
	n, ok := parseInt(a.At(i))
	if !ok || n < 0 {
		return 0, errLeaseID
	}
	return uint64(n), nil
}

func leaseKeepAlive(c *WriteCall) (resp.Value, error) {
	id, err := c.leaseID(2)
	if err != nil {
		return resp.None, err
	}
	ttl, err := c.Tx.KeepAlive(id)
	if err != nil {
		return resp.None, err
	}
	return resp.Int(ttl), nil
}

func leaseRevoke(c *WriteCall) (resp.Value, error) {
	id, err := c.leaseID(2)
	if err != nil {
		return resp.None, err
	}
	keys, err := c.Tx.Revoke(id)
	if err != nil {
		return resp.None, err
	}
	return resp.Int(int64(keys)), nil
}

// revokeAs is the handler of RevokeAs. The keys of the lease are only known at this position of the
// log.
func revokeAs(c *WriteCall) (resp.Value, error) {
	id, err := c.leaseID(2)
	if err != nil {
		return resp.None, err
	}
	if rights := c.Scripting.rights(c.Tx.UserLine(string(c.At(1)))); rights != nil {
		if err := c.checkLeaseKeys(c.Scripting.CommandTable, rights, "lease|revoke", c.Tx.LeaseKeys(id), acl.WriteKey); err != nil {
			return resp.None, err
		}
	}
	return leaseRevoke(c)
}

// ErrKeyDenied refuses a command on a key that its user may not use in this way.
const ErrKeyDenied Error = "NOPERM this user has no permissions to access one of the keys used as arguments"

// checkLeaseKeys returns an error unless rights allow the named command on all keys of a lease.
func (c *Caller) checkLeaseKeys(t *Table, rights *acl.Rights, name string, keys []keyspace.LeaseKey, need acl.Access) error {
	names, uses := make([][]byte, len(keys)), make([]acl.Use, len(keys))
	for i := range keys {
		names[i], uses[i] = keys[i].Key, acl.Use{At: i, For: need}
	}
	id, _ := t.ACL().ID(name)
	v := rights.Judge(id, names, uses)
	switch v.Missing {
	case acl.Nothing:
		return nil
	case acl.KeyPermission:
		name = string(names[v.At])
	}
	c.Denials = append(c.Denials, ACLDenial{MissingPermission: v.Missing, DeniedName: name})
	return ErrKeyDenied
}

func leaseTTL(c *ReadCall) (resp.Value, error) {
	id, err := c.leaseID(2)
	if err != nil {
		return resp.None, err
	}
	if c.Len() > 3 && !c.Is(3, "KEYS") {
		return resp.None, errSyntax
	}
	left, granted, err := c.View.Lease(id)
	if err != nil {
		return resp.None, err
	}
	pairs := []resp.Value{
		resp.BulkString("ttl"), resp.Int(left),
		resp.BulkString("granted"), resp.Int(granted),
	}
	if c.Len() > 3 {
		keys := c.View.LeaseKeys(id)
		if c.Rights != nil {
			if err := c.checkLeaseKeys(c.Scripting.CommandTable, c.Rights, "lease|ttl", keys, acl.ReadKey); err != nil {
				return resp.None, err
			}
		}
		list := []resp.Value{}
		for _, k := range keys {
			list = append(list, resp.Array(resp.Int(int64(k.DB)), resp.Bulk(k.Key)))
		}
		pairs = append(pairs, resp.BulkString("keys"), resp.Array(list...))
	}
	return resp.Map(pairs...), nil
}

func leaseList(c *ReadCall) (resp.Value, error) {
	var list []resp.Value
	for _, id := range c.View.Leases() {
		list = append(list, resp.Int(int64(id)))
	}
	return resp.Array(list...), nil
}

func leaseAttach(c *WriteCall) (resp.Value, error) {
	id, err := c.leaseID(2)
	if err != nil {
		return resp.None, err
	}
	n := 0
	for _, key := range c.From(3) {
		done, err := c.Tx.Attach(id, key)
		if err != nil {
			return resp.None, err
		}
		if done {
			n++
		}
	}
	return resp.Int(int64(n)), nil
}

func leaseDetach(c *WriteCall) (resp.Value, error) {
	n := 0
	for _, key := range c.From(2) {
		if c.Tx.Detach(key) {
			n++
		}
	}
	return resp.Int(int64(n)), nil
}
