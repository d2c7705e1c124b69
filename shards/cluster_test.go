package shards

import (
	"context"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// RAFT SHARD ALONE can remove the table between a caller's check and its call.
func TestGroupThatIsNoShard(t *testing.T) {
	playSteps(t, func(first, _, spare stepNode) {
		f, moving := spare.forwarder(), string(movingReply.Text())
		spare.want(ForwardingRefusal(spare.table()), moving)
		spare.want(f.deleteDocuments(requestOf("FT.DROPINDEX i")), moving)
		_, refusal := f.Search(requestOf("FT.SEARCH i *"))
		spare.want(refusal, moving)
		spare.want(errOf(spare.fetchHello(first.id, false)), slot.ErrNotShard.Error())
		spare.want(errOf(spare.CallConsole(spare.ctx, first.address, nil)), slot.ErrNotShard.Error())
		spare.want(spare.OwnerOf(0, []byte("k")) == "", "true")
		spare.succeeds(spare.mergeTable(first.table()))
		spare.succeeds(errOf(spare.RunCommon(argsOf("FUNCTION FLUSH"))))
		spare.Relay([]keyspace.PubSubMessage{{Channel: []byte("channel")}}, nil)
		first.want(errOf(first.fetchHello(spare.id, false)), "it is not in the cluster")
	})
}

func TestNodeWithoutStateAnswersLoading(t *testing.T) {
	playSteps(t, func(first, _, _ stepNode) {
		first.succeeds(first.machine.Close())
		for _, verb := range []string{"HELLO", "SIZES", "COMMON"} {
			first.want(errOf(first.call(first.id, callTimeout, verb, peerRequest{})), "LOADING")
		}
		first.want(first.checkEligible(true), "LOADING")
		first.want(errOf(new(SlotKeyCounter).Count(first.machine, 0, 0)), "LOADING")
	})
}

func TestIncompleteResponsesAreErrors(t *testing.T) {
	playSteps(t, func(first, second, _ stepNode) {
		for _, reply := range []resp.Value{resp.OK(), resp.Array(resp.BulkString("{")), resp.Array(resp.BulkString("{}"))} {
			second.answer("HELLO", reply)
			first.want(errOf(first.fetchHello(second.id, false)), client.ErrReply.Error())
		}
		first.markSilent(second.id) // which discards its table
		second.answer("SHARD-CALL", helloReply(ShardStatus{}))
		first.want(errOf(first.fetchHello(second.id, false)), slot.ErrNotShard.Error())
		first.want(errOf(first.changeAt(second.id, slot.Change{})), slot.ErrNotShard.Error())
		first.answer("SET", resp.Raw(nil))
		first.want(errOf(first.submit(0, argsOf("SET k v")...)), errOutcomeUnknown.Error())
	})
}

func TestConsoleOfUnavailableShard(t *testing.T) {
	playSteps(t, func(first, second, _ stepNode) {
		ctx, cancel := context.WithTimeout(first.ctx, time.Second)
		defer cancel()
		second.answer("CONSOLE", ErrorReply(errBadRequest), silence)
		first.want(errOf(first.CallConsole(ctx, second.address, nil)), errBadRequest.Error())
		first.want(errOf(first.CallConsole(ctx, second.address, nil)), context.DeadlineExceeded.Error())
		first.markSilent(second.id)
		first.want(errOf(first.CallConsole(ctx, second.address, nil)), errSilent.Error())
	})
}

func TestRelayIsRepeatedUntilItIsTooOld(t *testing.T) {
	playSteps(t, func(first, second, _ stepNode) {
		second.answer("RELAY", refused)
		began := time.Now()
		first.sendRelayed(second.id, []keyspace.PubSubMessage{{Channel: []byte("channel")}}, began)
		if took := time.Since(began); took < relayAgeMax || took > relayAgeMax+time.Second {
			t.Errorf("it has tried for %v, want %v", took, relayAgeMax)
		}
	})
}

// A silent address may still have a member of the old group, on the other side of a partition.
func TestEmptiedShardWaitsForAllItsAddresses(t *testing.T) {
	playSteps(t, func(_, second, _ stepNode) {
		table, group := second.table().WithoutIdentities(), second.o.DescribeGroup()
		table.Predecessor, table.Suspended, table.Shard(table.Self).Addresses = 7, true, group.addresses()
		group.Nodes[1].Up = false
		second.o.DescribeGroup = func() Group { return group }
		second.want(second.replacePredecessor(table), "the member at "+group.Nodes[1].address()+" does not answer")
	})
}

func TestRedirectDoesNotGuessPort(t *testing.T) {
	playSteps(t, func(first, second, _ stepNode) {
		second.succeeds(second.pollPeer(first.id, false))
		second.want(second.Redirect(second.table(), 1), "MOVED 1 "+first.address)
		second.withPeer(first.id, func(p *peerShard) { p.lastStatus.Nodes[0].PlainPort++ })
		second.want(second.Redirect(second.table(), 1), string(movingReply.Text()))
	})
}
