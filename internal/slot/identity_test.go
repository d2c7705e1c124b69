package slot

import "testing"

func TestIdentity(t *testing.T) {
	must := func(table *Table, c Change) *Table {
		t.Helper()
		next, err := table.Apply(&c, ApplyContext{})
		if err != nil {
			t.Fatalf("%s: %v", Encode(c), err)
		}
		return next
	}
	locate := func(group, generation uint64, address string) Change {
		return Change{Op: SetAddresses, Shard: 2, Addresses: []string{address}, GroupIdentity: GroupIdentity{group, generation}}
	}
	old := must(must(nil, Change{Op: CreateCluster, Shard: 1}), Change{Op: AddShard, Shard: 2})
	first := must(old, locate(20, 2, "a"))
	for _, outdated := range []Change{locate(21, 2, "b"), locate(21, 1, "b"), locate(20, 1, "b")} {
		if _, err := first.Apply(&outdated, ApplyContext{}); err != ErrOutdated {
			t.Errorf("%s after generation 2: %v", Encode(outdated), err)
		}
	}
	if got := must(first, locate(0, 0, "c")).IdentityOf(2); got != (GroupIdentity{20, 2}) {
		t.Errorf("new addresses change the identity to %v", got)
	}
	learned := must(old, Change{Op: MergeTable, Table: first})
	if s := learned.Shard(2); !old.IsOlderThan(first) || learned.IsOlderThan(first) || s.GroupIdentity != (GroupIdentity{20, 2}) ||
		s.Addresses[0] != "a" {
		t.Errorf("a replacement is learned as %+v", s)
	}
	longer := must(old, Change{Op: AddShard, Shard: 3})
	if got := must(first, Change{Op: MergeTable, Table: longer}).IdentityOf(2); got != (GroupIdentity{20, 2}) {
		t.Errorf("a newer list of shards changes the identity to %v", got)
	}
}
