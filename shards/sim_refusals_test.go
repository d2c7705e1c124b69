package shards

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// wantReply runs a blocking call on the process, and looks for a text in its reply.
func (p *simProcess) wantReply(want string, call func() resp.Value) {
	var reply []byte
	finished := false
	p.spawn("caller", func() { reply = call().Encode(resp.RESP2) }, func() { finished = true })
	if !p.runUntil(time.Minute, func() bool { return finished }) || !bytes.Contains(reply, []byte(want)) {
		p.Failf("the reply is %q, want %q in it", reply, want)
	}
}

func (s *simShard) serves(key string) bool { return s.newestTable.ServesKey(0, []byte(key)) }

// moveHere moves the slot of a key to the shard, and gives all nodes the time to learn of it.
func (s *simShard) moveHere(key string) {
	s.move(s.shards[0].members[0].process, key, s)
	if s.run(3 * time.Second); !s.serves(key) {
		s.Failf("shard %d does not get key %s", s.id, key)
	}
}

// The member that has served a client's reads does not see their slot leave and return.
func TestReadOnlyAfterSlotHasReturned(t *testing.T) {
	playScenario(t, func(s *simCluster, owner, other *simShard) {
		c, lagging := other.members[1].process.newClient("the client"), owner.members[1]
		c.cluster.withPeer(owner.id, func(p *peerShard) { p.preferredAddress = lagging.address })
		c.readStale("a")
		s.run(time.Second)
		lagging.lagsUntil = s.Now() + 10*time.Second
		other.moveHere("a")
		c.appendToken("a", func() { c.readStale("a") })
		if s.run(time.Second); c.seenLengths["a"] == 0 {
			s.Failf("the client has not read its write")
		}
		owner.moveHere("a")
		c.readStale("a")
	})
}

func TestMoveWaitsForFitTarget(t *testing.T) {
	for name, impair := range map[string]func(*Options){
		"is out of memory": func(o *Options) { o.GrowthRefusal = func() resp.Value { return commit.OutOfMemory } },
		"has a fast clock": func(o *Options) { o.Clock.Observe(o.Clock.Estimate() + 2*skewMax.Milliseconds()) },
	} {
		playScenario(t, func(s *simCluster, source, target *simShard) {
			leader := target.members[0]
			impair(&leader.process.cluster.o)
			source.setMarkers("{a}", 2)
			s.move(source.members[0].process, "a", target)
			if s.run(3 * time.Second); !source.serves("a") || target.newestTable.Wanted.Empty() {
				s.Failf("the move does not wait for a target that %s", name)
			}
			leader.process.kill()
			leader.start()
			if leader.process.cluster.checkCanImport(leader.machine.Semantics()+1) == nil {
				s.Failf("keys of a newer version are accepted")
			}
		})
	}
}

// The target's leader dies between two pieces of a page, or before it has reported its commit.
func TestTargetDiesDuringMove(t *testing.T) {
	for _, isDue := range []func(*slot.Table) bool{
		func(t *slot.Table) bool { return t.Import != nil && t.Import.Cursor == nil },
		func(t *slot.Table) bool { return t.ServesKey(0, []byte("a")) },
	} {
		playScenario(t, func(s *simCluster, source, target *simShard) {
			s.clients.wantsLargeWrite = true
			s.move(source.members[0].process, "a", target)
			if !s.runUntil(3*time.Second, func() bool { return isDue(target.newestTable) }) {
				s.Failf("the move does not reach the step")
			}
			target.members[0].process.kill()
			target.members[0].catchUp(target.members[0].start)
		})
	}
}

func TestRefusedPeerRequests(t *testing.T) {
	playScenario(t, func(s *simCluster, first, second *simShard) {
		current, replaced := slot.GroupIdentity{Group: second.id, Generation: 2}, slot.GroupIdentity{Group: 99, Generation: 1}
		first.commitCommand(sm.SlotsCommand, string(slot.Encode(&slot.Change{
			Op: slot.SetAddresses, Shard: second.id, Addresses: first.newestTable.Shard(second.id).Addresses, GroupIdentity: current,
		})), "")
		s.run(time.Second)
		p, stop := first.members[0].process, &slot.Change{Op: slot.StopMoves}
		for _, c := range []struct {
			verb    string
			request peerRequest
			want    string
		}{
			{"CHANGE", peerRequest{Sender: current, Change: stop}, "hello"},
			{"HELLO", peerRequest{Sender: replaced}, "hello"},
			{"CHANGE", peerRequest{Sender: replaced, Change: stop}, errReplaced.Error()},
			{"PAGE", peerRequest{Sender: replaced}, errReplaced.Error()},
			{"CHANGE", peerRequest{Receiver: replaced, Change: stop}, errOtherShard.Error()},
			{"CHANGE", peerRequest{To: second.id, Change: stop}, errOtherShard.Error()},
			{"PAGE", peerRequest{Data: slot.Encode(mvcc.CopyCursor{Revision: 1 << 50})}, "-TRYAGAIN"},
			{"PAGE", peerRequest{}, errBadRequest.Error()},
			{"UNSERVED", peerRequest{}, errBadRequest.Error()},
			{"UNSERVED", peerRequest{Unserved: &UnservedState{Delivered: make([]keyspace.StreamID, 1)}}, errServed.Error()},
			{"RUN", peerRequest{Args: simulate.Args("FLUSHALL")}, errBadRequest.Error()},
			{"RUN", peerRequest{Args: simulate.Args("FUNCTION", "UNKNOWN")}, errBadRequest.Error()},
			{"UNKNOWN", peerRequest{}, errBadRequest.Error()},
			{"CLAIM", peerRequest{}, "not new"},
		} {
			c.request.Cluster, c.request.From = first.newestTable.Cluster, second.id
			p.wantReply(c.want, func() resp.Value { return p.cluster.HandleCall(c.verb, slot.Encode(&c.request)) })
		}
		p.wantReply(errBadRequest.Error(), func() resp.Value { return p.cluster.HandleCall("PING", []byte("{")) })
	})
}

func TestRefusedOperations(t *testing.T) {
	playScenario(t, func(s *simCluster, first, second *simShard) {
		operate := func(g *simShard, line, want string) {
			p := g.members[0].process
			p.wantReply(want, func() resp.Value { return p.cluster.Operate(simulate.Args(strings.Fields(line)...)) })
		}
		address := second.members[0].address
		second.moveHere("a")
		operate(first, "ADD "+first.members[1].address, "member of the first shard")
		operate(first, "FOLLOW "+address, "node of this cluster")
		operate(first, "REMOVE "+address+" FORCE", "would lose its keys")
		operate(second, "REJOIN", "not a shard that was restored")

		first.members[0].isLeader = false // so that the slot stays in the leaving shard
		operate(first, "REMOVE "+address, "+OK")
		operate(first, "MOVE 1 "+address, "is leaving")
		operate(first, "ADD "+address, "is leaving")
		operate(first, "STOP", "+OK")
		first.members[0].isLeader = true

		second.commitCommand(sm.SlotsCommand, string(slot.Encode(&slot.Change{Op: slot.Suspend})), "")
		s.run(time.Second)
		operate(second, "BALANCE", slot.ErrSuspended.Error())
		c := second.members[0].process.newClient("the client")
		c.wantReply(slot.ErrSuspended.Error(), func() resp.Value { return c.forward(simMode{}, 0, argsOf("GET a")) })
		operate(second, "REJOIN", "+OK")
	})
}

// TestJoiningShardIsNotClaimed: the table has a new shard before its group has heard of the
// cluster.
func TestJoiningShardIsNotClaimed(t *testing.T) {
	playSteps(t, func(first, _, spare stepNode) {
		spare.o.ShardsPassword = func() string { return "" }
		first.succeeds(first.change(slot.Change{Op: slot.AddShard, Shard: spare.id, Addresses: []string{spare.address}}, nil))
		first.want(first.pollPeer(spare.id, false) != nil, "true")
		first.want(!spare.isClaimed(), "true")

		first.sleep(callTimeout)
		first.want(first.pollPeer(spare.id, false) != nil, "true")
		first.want(spare.isClaimed(), "true")
	})
}

func TestOldGroupWithKeysIsNotClaimed(t *testing.T) {
	m := simulate.NewStandalone(t)
	c := New(Options{
		Conf: conf.Default(),
		Log:  slog.New(slog.DiscardHandler), IsNewGroup: func() bool { return false }, ShardsPassword: func() string { return "" },
	})
	c.SetMachine(m.Machine)
	c.logReplayed.Store(true)
	if m.Do("SET", "k", "v"); c.acceptClaim(7, nil) == nil || c.isClaimed() {
		t.Error("a group with keys is claimed")
	}
	if m.Do("DEL", "k"); c.acceptClaim(7, nil) != nil || !c.isClaimed() {
		t.Error("an empty group is not claimed")
	}
	if c.rejectClaims(); c.acceptClaim(7, nil) != nil || c.isClaimed() {
		t.Error("a group is claimed after RAFT SHARD ALONE")
	}
}
