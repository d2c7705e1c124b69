package shards

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/resp"
)

func TestFailedAddCanBeRepeated(t *testing.T) {
	playSteps(t, func(first, second, spare stepNode) {
		spare.answer(command.ChangeUsers, refused)
		spare.want(spare.createCluster(nil), "refused")
		spare.members[1].process.cluster.Stop()
		first.wantOperation("ADD "+spare.members[1].address, spare.members[1].address+": connection refused")
		add := "ADD " + spare.address
		spare.answer("FIT", resp.Error("NOAUTH Authentication required."))
		first.wantOperation(add, "with join-user and join-password")
		spare.answer("JOIN", resp.Error("ERR busy"))
		first.wantRefusal(add, first, opText(slot.AddShard))
		first.wantOperation(add, "busy; repeat the command")
		spare.answerAsUsual()
		first.markSilent(second.id) // so the address might be its new one
		first.wantOperation(add, "+OK")
		spare.want(spare.table() != nil, "true")
	})
}

func TestOperationsStopAtFailedStep(t *testing.T) {
	playSteps(t, func(first, second, _ stepNode) {
		for _, step := range []string{opText(slot.StopMoves), "HELLO", "SIZES"} {
			first.wantRefusal("BALANCE", second, step)
		}
		second.want(second.table().Wanted.Empty(), "true")
		first.wantOperation("MOVE 1 unknown", errNoShard.Error())
		first.wantOperation("REMOVE unknown FORCE", errNoShard.Error())
		first.wantOperation("REMOVE "+second.address, "+OK")
		first.wantRefusal("STOP", first, opText(slot.AddShard))
		second.answer("HELLO", refused)
		first.want(first.drain(first.table()), "refused")

		force := "REMOVE " + second.address + " FORCE"
		first.wantRefusal(force, first, opText(slot.Fence))
		first.wantRefusal(force, first, opText(slot.ForceRemove))
		first.wantOperation(force, "+OK")
	})
}

func TestFailedRejoinCanBeRepeated(t *testing.T) {
	playSteps(t, func(first, second, spare stepNode) {
		second.succeeds(second.change(slot.Change{Op: slot.Suspend}, nil))
		first.want(errOf(first.call(second.id, callTimeout, "SIZES", peerRequest{})), slot.ErrSuspended.Error())
		second.wantOperation("REJOIN "+spare.address, spare.address+": "+errOtherShard.Error())
		second.wantRefusal("REJOIN", first, opText(slot.SetAddresses))
		first.succeeds(first.change(slot.Change{Op: slot.MarkLeaving, Shard: second.id}, nil))
		second.wantRefusal("REJOIN "+first.address, second, opText(slot.MergeTable))
		second.wantOperation("REJOIN", "+OK")

		second.succeeds(second.change(slot.Change{Op: slot.Suspend}, nil))
		first.succeeds(first.change(slot.Change{Op: slot.ForceRemove, Shard: second.id}, nil))
		second.wantOperation("REJOIN", "the cluster has removed this shard")
	})
}

func TestFollowNeedsMatchingEmptyCluster(t *testing.T) {
	span := func(first, last, port string) client.Reply {
		return client.Reply{List: []client.Reply{{Text: first}, {Text: last}, {List: []client.Reply{{}, {Text: port}}}}}
	}
	playSteps(t, func(first, second, _ stepNode) {
		follow := func(want string, err error, spans ...client.Reply) {
			t.Helper()
			first.o.CallRedis = func(context.Context, string, time.Duration, ...string) (client.Reply, error) {
				return client.Reply{List: spans}, err
			}
			first.wantOperation("FOLLOW redis:1", want)
		}
		follow("redis:1: EOF", io.EOF)
		follow(client.ErrReply.Error(), nil, client.Reply{})
		follow(client.ErrReply.Error(), nil, span("0", "16384", "1"))
		follow("has 1 masters with slots, and this one has 2 shards", nil, span("0", "16383", "1"))
		first.succeeds(errOf(first.submit(0, argsOf("SET k v")...)))
		follow("has keys", nil, span("0", "9", "1"), span("10", "16383", "2"))
		second.answer(opText(slot.RequestSlots), refused)
		first.want(first.assignSlots(second.id, slot.Range(0, 9)), "refused")
	})
}

func TestListShowsLeaderlessReplica(t *testing.T) {
	playSteps(t, func(first, second, _ stepNode) {
		second.answer("HELLO", helloReply(ShardStatus{Table: second.table(), LinkState: "up", LagMillis: 7}))
		first.wantOperation("LIST", "leaderless")
		first.wantOperation("LIST", "lag-ms :7 ")
	})
}
