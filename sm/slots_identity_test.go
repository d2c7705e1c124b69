package sm

import (
	"fmt"
	"testing"

	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
)

// TestIdentitiesNeedRelease4: a member of 0.3.0 drops the fields, so all members must.
func TestIdentitiesNeedRelease4(t *testing.T) {
	identity := slot.GroupIdentity{Group: 7, Generation: 1}
	for version, want := range map[keyspace.SemanticsVersion]slot.GroupIdentity{
		keyspace.SemanticsOfRelease4 - 1: {}, keyspace.SemanticsOfRelease4: identity,
	} {
		r := &shardRig{replicaRig: newReplica(t), log: []entry{{1, AppendIncarnate(nil, testNode, 1)}}}
		r.apply(r.log)
		r.say(SemanticsCommand, fmt.Sprint(version))
		first, _ := twoShards(t)
		first.change(slot.Change{Op: slot.SetAddresses, Shard: 1, GroupIdentity: identity}, "")
		r.change(slot.Change{Op: slot.JoinCluster, Shard: 2, Table: first.m.Slots()}, "{}")
		r.change(slot.Change{Op: slot.SetAddresses, Shard: 2, GroupIdentity: identity}, "")
		r.change(slot.Change{Op: slot.MergeTable, Table: first.m.Slots()}, "")
		for _, s := range r.m.Slots().Shards {
			if s.GroupIdentity != want {
				t.Errorf("semantics %d: shard %d is %v, want %v", version, s.ID, s.GroupIdentity, want)
			}
		}
	}
}
