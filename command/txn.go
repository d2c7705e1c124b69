package command

import (
	"math"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/txn"
)

// Names of the internal commands for etcd's clients.
const (
	EtcdTxn     = " TXN"          // like TXN, with etcd's semantics
	EtcdCompact = " ETCD-COMPACT" // revision: see keyspace.Tx.RaiseEtcdFloor
	EtcdBegin   = " ETCD-BEGIN"   // see keyspace.Tx.InitEtcd
)

// txns are the commands that come from etcd: see package txn.
func txns() []Spec {
	const cost = "O(K) for K keys that are named or lie in the ranges."
	return []Spec{
		{Name: "TXN", SinceVersion: "redoubt", DocGroup: "redoubt", SemanticsMin: keyspace.SemanticsOfTxn,
			Syntax:     "[compare [compare ...]] [THEN step [step ...]] [ELSE step [step ...]]",
			Summary:    "Compare values or revisions of strings, and take one of two lists of steps in one revision.",
			Complexity: cost,
			Arity:      AtLeast(2), Keys: KeyPositions{
				FindPositions: txnKeys, RangePermissions: txnUses, AccessFlags: "RW access update delete",
			},
			Flags: DenyOOM | NoScript | Movable | NoMandatoryKeys | RealStoreOnly, ACLCategories: acl.String,
			Write: runTxn(txn.RedisDialect), WriteSize: Bounded(), LeaseIDs: leasesOfTxn(txn.RedisDialect),
			Permissions: Permissions{Steps: txnCommands}},
		{Name: EtcdTxn, SinceVersion: "redoubt", DocGroup: "redoubt", SemanticsMin: keyspace.SemanticsOfTxn,
			Syntax:     "[word [word ...]]",
			Summary:    "Write for a client of etcd.",
			Complexity: cost,
			Arity:      AtLeast(1), Flags: Internal | AllowInMulti | RealStoreOnly,
			Write: runTxn(txn.EtcdDialect), LeaseIDs: leasesOfTxn(txn.EtcdDialect)},
		{Name: EtcdCompact, SinceVersion: "redoubt", DocGroup: "redoubt", SemanticsMin: keyspace.SemanticsOfTxn,
			Syntax:     "revision",
			Summary:    "Compact for etcd's clients.",
			Complexity: "O(1)",
			Arity:      Exactly(2), Flags: Internal | RealStoreOnly,
			Write: etcdCompact},
		{Name: EtcdBegin, SinceVersion: "redoubt", DocGroup: "redoubt", SemanticsMin: keyspace.SemanticsOfTxn,
			Summary:    "Make the first revision.",
			Complexity: "O(1)",
			Arity:      Exactly(1), Flags: Internal | AllowInMulti | RealStoreOnly,
			Write: etcdBegin},
	}
}

// RevisionRange is the subcommand RANGE of REVISION.
func RevisionRange() Spec {
	span := func(argv [][]byte) []acl.Use {
		if len(argv) < 4 {
			return nil
		}
		return []acl.Use{{At: 2, For: acl.ReadKey | acl.Span}}
	}
	return Spec{Name: "RANGE", SinceVersion: "redoubt", DocGroup: "redoubt", ScriptSemanticsMin: keyspace.SemanticsOfTxn,
		Syntax:     "from to [LIMIT count]",
		Summary:    "List the strings from one key up to another in order, with their values and revisions.",
		Complexity: "O(log N + M) for M visited keys, of N in the database.",
		Arity:      Between(4, 6), Keys: KeyPositions{RangePermissions: span}, Flags: NoMulti | NoScript | RealStoreOnly,
		ACLCategories: acl.Keyspace,
		Read:          revisionRange, ReadSize: ReadSize{Keys: ManyKeys}, InShards: OwnShard}
}

func runTxn(d txn.ClientProtocol) func(*WriteCall) (resp.Value, error) {
	return func(c *WriteCall) (resp.Value, error) {
		t, err := txn.Parse(c.args, d)
		if err != nil {
			return resp.None, err
		}
		return t.Run(c.Tx, d, !c.DiscardReply)
	}
}

func txnUses(argv [][]byte) []acl.Use {
	t, err := txn.Parse(argv, txn.RedisDialect)
	if err != nil {
		return nil
	}
	return t.Uses(nil)
}

func txnKeys(argv [][]byte) (at []int) {
	for _, u := range txnUses(argv) {
		if u.For&acl.Span == 0 {
			at = append(at, u.At)
		}
	}
	return at
}

func etcdCompact(c *WriteCall) (resp.Value, error) {
	rev, err := c.Int(1)
	if err != nil {
		return resp.None, err
	}
	if rev < 0 {
		return resp.None, mvcc.ErrCompacted
	}
	return resp.OK(), c.Tx.RaiseEtcdFloor(uint64(rev))
}

func etcdBegin(c *WriteCall) (resp.Value, error) {
	c.Tx.InitEtcd()
	return resp.OK(), nil
}

func revisionRange(c *ReadCall) (_ resp.Value, err error) {
	limit := int64(math.MaxInt64)
	if c.Len() > 4 {
		if c.Len() != 6 || !c.Is(4, "LIMIT") {
			return resp.None, errSyntax
		}
		if limit, err = c.Int(5); err != nil {
			return resp.None, err
		}
		if limit <= 0 {
			return resp.None, errNotPositive
		}
	}
	var list []resp.Value
	beyond, err := c.View.Strings(c.At(2), c.At(3), limit, func(it *mvcc.Item) {
		list = append(list, txn.Entry(it, it.Key, resp.Bulk(it.Value)))
	})
	return resp.Array(textOrNull(string(beyond)), resp.Array(list...), resp.Int(int64(c.View.Revision()))), err
}
