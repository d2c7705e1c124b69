package shards

import (
	"testing"

	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/resp"
)

func TestGroupThatRejoinsWithoutIdentityGetsOne(t *testing.T) {
	playSteps(t, func(first, second, _ stepNode) {
		group := second.o.DescribeGroup()
		group.ID = 98
		second.o.DescribeGroup = func() Group { return group }
		first.succeeds(first.pollPeer(second.id, false))
		second.answer("HELLO", refused, asUsual)
		first.want(first.recordPeerState(first.table()), "refused")
		first.succeeds(first.recordPeerState(first.table()))
		first.want(first.table().IdentityOf(second.id), "{98 1}")
	})
}

// Its log would drop them, so it would propose the same table again and again.
func TestOldShardProposesNoIdentities(t *testing.T) {
	playSteps(t, func(first, second, spare stepNode) {
		first.wantOperation("ADD "+spare.address, "+OK")
		spare.answer(opText(slot.MergeTable), refused)
		spare.succeeds(spare.mergeTable(first.tableWith(second.id, slot.GroupIdentity{Group: 99, Generation: 1})))
	})
}

func TestNewAddressMustBeRecorded(t *testing.T) {
	playSteps(t, func(first, second, _ stepNode) {
		first.markSilent(second.id)
		second.answer("HELLO", asUsual, resp.Error("ERR not at the old address"), asUsual)
		first.wantRefusal("ADD "+second.address, first, opText(slot.SetAddresses))
	})
}
