package shards

import (
	"context"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/resp"
)

// RAFT SHARD ALONE can remove the table between a caller's check and its call.
func TestGroupThatIsNoShard(t *testing.T) {
	playSteps(t, func(first, _, spare stepNode) {
		f, moving := spare.NewForwarder(), string(movingReply.Text())
		spare.want(f.Do(requestOf("GET k")), moving)
		spare.want(f.deleteDocuments(requestOf("FT.DROPINDEX i")), moving)
		_, refusal := f.Search(requestOf("FT.SEARCH i *"))
		spare.want(refusal, moving)
		spare.want(errOf(spare.fetchHello(first.id, false)), slot.ErrNotShard.Error())
		spare.want(errOf(spare.CallConsole(spare.ctx, first.address, nil)), slot.ErrNotShard.Error())
		spare.want(spare.OwnerOf(0, []byte("k")) == "", "true")
		spare.succeeds(spare.mergeTable(first.table()))
		spare.succeeds(errOf(spare.RunCommon(argsOf("FUNCTION FLUSH"))))
		spare.Relay([]string{"channel", "message"})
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
		first.want(errOf(first.CallConsole(ctx, second.address, nil)), "a version before 0.4.0")
		first.want(errOf(first.CallConsole(ctx, second.address, nil)), context.DeadlineExceeded.Error())
		first.markSilent(second.id)
		first.want(errOf(first.CallConsole(ctx, second.address, nil)), errSilent.Error())
	})
}

func TestRelayPausesAfterError(t *testing.T) {
	playSteps(t, func(first, second, _ stepNode) {
		second.answer("RELAY", refused)
		first.withPeer(second.id, func(p *peerShard) { p.pubSubOutbox.channelsAndMessages = []string{"channel", "message"} })
		began := time.Now()
		first.sendMessages(second.id)
		first.want(time.Since(began) >= jobEvery, "true")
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
