package command

import (
	"slices"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/txn"
)

// As in etcd, a user may renew a lease or attach a key to it only if the user may write all keys of
// the lease. Otherwise it could keep another user's lock alive, or attach a key that prevents the
// owner from revoking the lease. Only apply knows those keys, so such a command is proposed inside
// LeaseAs.

// leaseAs is the handler of LeaseAs.
func leaseAs(c *WriteCall) (resp.Value, error) {
	whole := c.args
	inner := c.args[2:]
	table := c.Scripting.CommandTable
	spec, name := table.Lookup(inner[0]), ""
	if spec != nil && len(spec.Subcommands) > 0 {
		name, spec = fullName("", spec), spec.Lookup(inner[1])
	}
	switch {
	case spec == nil || spec.LeaseIDs == nil || !spec.Arity.Allows(len(inner)):
		return resp.None, errSyntax
	case c.Tx.Slots() != nil: // the group has become a shard in the meantime, and LeaseAs declares no keys
		return resp.None, ErrMoving
	}
	if rights := c.Scripting.rights(c.Tx.UserLine(string(whole[1]))); rights != nil {
		for _, id := range spec.LeaseIDs(inner) {
			if key, found := forbiddenKey(c.Tx, table, rights, fullName(name, spec), id); found {
				c.Denials = append(c.Denials, ACLDenial{MissingPermission: acl.KeyPermission, DeniedName: key})
				return resp.None, ErrKeyDenied
			}
		}
	}
	c.args = inner
	defer func() { c.args = whole }()
	return spec.Write(c)
}

// checkLeases does the same check for a command that a script calls. Each lease is checked once per
// run, since the script can only add or remove keys that its user may write.
func (c *aclCheckedCommands) checkLeases(spec *Spec, argv [][]byte) error {
	if spec.LeaseIDs == nil || c.Tx == nil || !c.Tx.Since(keyspace.SemanticsOfLeaseRights) {
		return nil
	}
	for _, id := range spec.LeaseIDs(argv) {
		allowed, checked := c.leaseAllowed[id]
		if !checked && c.Tx.HasLease(id) {
			key, found := forbiddenKey(c.Tx, c.Table, c.caller.Rights, c.fullNameOf(spec, argv), id)
			if found && len(c.caller.Denials) < denialsMax {
				c.caller.Denials = append(c.caller.Denials, ACLDenial{acl.KeyPermission, key, true})
			}
			if c.leaseAllowed == nil {
				c.leaseAllowed = map[uint64]bool{}
			}
			allowed = !found
			checked = true
			c.leaseAllowed[id] = !found
		}
		if checked && !allowed {
			return errUserKey
		}
	}
	return nil
}

// forbiddenKey finds a key of a lease that the user may write neither with the named command nor
// with SET. Members may return different keys, but they agree on whether there is one.
func forbiddenKey(tx *keyspace.Tx, t *Table, rights *acl.Rights, name string, lease uint64) (key string, found bool) {
	named, _ := t.ACL().ID(name)
	set, _ := t.ACL().ID("set")
	argv := make([][]byte, 4) // the key is the third argument, so that no rule about a first argument sees it
	all, one := []acl.Use{{At: 2, For: acl.WriteKey | acl.Span}}, []acl.Use{{At: 2, For: acl.WriteKey}}
	if rights.Judge(named, argv, all).Missing == acl.Nothing {
		return "", false
	}
	for _, k := range tx.LiveLeaseKeys(lease) {
		argv[2] = k.Key
		if rights.JudgeIn(k.DB, named, argv, one).Missing != acl.Nothing && rights.JudgeIn(k.DB, set, argv, one).Missing != acl.Nothing {
			return string(k.Key), true
		}
	}
	return "", false
}

// accessOfRevoke is Permissions.LeaseKeys of LEASE REVOKE.
func accessOfRevoke([][]byte) acl.Access { return acl.WriteKey }

// accessOfTTL is Permissions.LeaseKeys of LEASE TTL, which lists the keys if it has an option.
func accessOfTTL(argv [][]byte) acl.Access {
	if len(argv) == 4 {
		return acl.ReadKey
	}
	return 0
}

// leaseOfSubcommand is Spec.LeaseIDs of a subcommand of LEASE.
func leaseOfSubcommand(argv [][]byte) []uint64 {
	if id, err := args(argv).leaseID(2); err == nil {
		return []uint64{id}
	}
	return nil
}

// leaseOfSet is Spec.LeaseIDs of SET.
func leaseOfSet(argv [][]byte) []uint64 {
	if !slices.ContainsFunc(argv[3:], func(arg []byte) bool { return equalFold(arg, "LEASE") }) {
		return nil
	}
	var s setArgs
	c := &WriteCall{}
	c.args = argv
	if !s.options(c) || s.leaseArgIndex == 0 {
		return nil
	}
	if id, err := c.Unsigned(s.leaseArgIndex); err == nil {
		return []uint64{id}
	}
	return nil
}

// leasesOfTxn returns Spec.LeaseIDs of TXN in a dialect.
func leasesOfTxn(d txn.ClientProtocol) func(argv [][]byte) []uint64 {
	return func(argv [][]byte) []uint64 {
		t, err := txn.Parse(argv, d)
		if err != nil {
			return nil
		}
		ids := t.Leases(nil)
		slices.Sort(ids)
		return slices.Compact(ids)
	}
}
