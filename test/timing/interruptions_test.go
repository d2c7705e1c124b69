package timing

import (
	"fmt"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/simnode"
)

// A member has proposed a write, or has it waiting, when its links are cut. Its client gives up,
// and writes a newer value at another member.
func TestOldWriteOfAnAbsentMemberNeverArrives(t *testing.T) {
	faults := map[string]func(w *simnode.World, victim *simnode.Node, others []*simnode.Node){
		"cut off": func(w *simnode.World, victim *simnode.Node, _ []*simnode.Node) { w.Cut(victim) },
		"unheard": func(w *simnode.World, victim *simnode.Node, others []*simnode.Node) {
			for _, other := range others {
				w.Network.Cut(victim.IP, other.IP)
			}
		},
	}
	for name, fail := range faults {
		for victim, role := range []string{"leader", "follower"} {
			for _, length := range []time.Duration{600 * time.Millisecond, 2 * time.Second, 6 * time.Second} {
				t.Run(fmt.Sprint(role, " ", name, " for ", length), func(t *testing.T) {
					run(t, func(w *simnode.World) {
						nodes := startGroup(w)
						others := []*simnode.Node{nodes[1-victim], nodes[2]}
						fail(w, nodes[victim], others)
						checkAbsence(w, nodes[victim], others[0], length)
					})
				})
			}
		}
	}
}

func checkAbsence(w *simnode.World, victim, other *simnode.Node, length time.Duration) {
	healAt := time.Now().Add(length)
	proposed := send(w, victim, "SET proposed old")
	staying := send(w, victim, "INCR staying")
	waiting := send(w, victim, "SET waiting old")
	unanswered := dial(w, victim)
	unanswered.Send("INCR", "unanswered")
	unanswered.Close()
	w.Advance(200 * time.Millisecond)
	proposed.Close()
	waiting.Close()
	other.Must("MSET", "proposed", "new", "waiting", "new")
	w.Advance(time.Until(healAt))
	w.Network.Heal()
	staying.Expect(": 1")
	w.Advance(15 * time.Second)
	dial(w, other).Match("MGET proposed waiting staying unanswered", "<new new 1 1>")
}

// A learner hears its leaders, but its proposals wait in the network. The leadership moves
// meanwhile, and the network is repaired before the last leader has led for half a second.
func TestOldWriteIsRefusedAfterChangeOfLeader(t *testing.T) {
	for name, c := range map[string]struct {
		leadersBefore, leadersAfter []int // the client gives up
		healAfter                   time.Duration
	}{
		"the client has left before":  {leadersAfter: []int{1}},
		"the client leaves afterward": {leadersBefore: []int{1}, healAfter: 200 * time.Millisecond},
		"the first leader returns":    {leadersAfter: []int{1, 0}},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(w *simnode.World) {
				voters := startGroup(w)
				learner := w.AddNode("--join", voters[0].Address(), "--join-as", "learner")
				learner.Start()
				learner.AwaitReady()
				transferTo := func(leaders []int) {
					for _, i := range leaders {
						voters[i].Must("RAFT", "TRANSFER", voters[i].Address())
					}
				}
				for _, i := range []int{1, 0} { // so that the learner has a connection to both
					transferTo([]int{i})
					learner.Must("SET", "k", "first")
					w.Advance(time.Second)
				}
				for _, voter := range voters {
					w.Network.Cut(learner.IP, voter.IP)
				}
				old := send(w, learner, "SET k old")
				staying := send(w, learner, "INCR staying")
				w.Advance(600 * time.Millisecond)
				transferTo(c.leadersBefore)
				w.Advance(slack)
				old.Close()
				voters[2].Must("SET", "k", "new")
				transferTo(c.leadersAfter)
				w.Advance(c.healAfter + slack)
				w.Network.Heal()
				staying.Expect(": 1")
				w.Advance(5 * time.Second)
				dial(w, voters[2]).Match("MGET k staying", "<new 1>")
			})
		})
	}
}

// The proposal has left the member, but has not reached the leader.
func TestThawedMemberProposesOnlyForOpenConnections(t *testing.T) {
	for policy, want := range map[string]string{"noeviction": "new", "allkeys-lru": "nil"} {
		t.Run(policy, func(t *testing.T) {
			run(t, func(w *simnode.World) {
				nodes := startGroup(w, "--maxmemory", "100mb", "--maxmemory-policy", policy)
				w.Network.Cut(nodes[1].IP, nodes[0].IP)
				ended := send(w, nodes[1], "SET k old")
				open := send(w, nodes[1], "INCR n")
				nodes[1].Freeze()
				ended.Close()
				nodes[2].Must("SET", "k", "new")
				w.Advance(500 * time.Millisecond)
				w.Network.Heal()
				nodes[1].Thaw()
				open.Expect(": 1")
				w.Advance(15 * time.Second)
				dial(w, nodes[0]).Match("MGET k n", "<"+want+" 1>")
			})
		})
	}
}

func TestSendAndCloseRunsWithoutAStandstill(t *testing.T) {
	for name, before := range map[string]func(*simnode.World, []*simnode.Node) (after func()){
		"an idle minute": func(w *simnode.World, _ []*simnode.Node) func() {
			w.Advance(time.Minute)
			return func() {}
		},
		"a short freeze": func(w *simnode.World, nodes []*simnode.Node) func() {
			nodes[1].Freeze()
			return func() {
				w.Advance(350 * time.Millisecond)
				nodes[1].Thaw()
			}
		},
		"an earlier standstill": func(w *simnode.World, nodes []*simnode.Node) func() {
			nodes[1].Freeze()
			w.Advance(time.Second)
			nodes[1].Thaw()
			w.Advance(time.Second)
			return func() {}
		},
		"a failover": func(_ *simnode.World, nodes []*simnode.Node) func() {
			nodes[0].PowerLoss()
			return func() {}
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(w *simnode.World) {
				nodes := startGroup(w)
				c := dial(w, nodes[1])
				c.Want("PING", "PONG")
				after := before(w, nodes)
				c.Send("INCR", "n")
				c.Close()
				after()
				w.Advance(5 * time.Second)
				dial(w, nodes[2]).Want("GET n", `"1"`)
			})
		})
	}
}

// The member has not sent the write when its client gives up. It waits for an idle link, for a new
// one, or for its next attempt.
func TestOldWriteDoesNotReachAnotherShard(t *testing.T) {
	for name, c := range map[string]struct{ idle, cutBefore time.Duration }{
		"an active client": {},
		"an idle client":   {idle: 2 * time.Second},
		"a suspect link":   {cutBefore: 3 * time.Second},
		"a closed link":    {cutBefore: 11 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(w *simnode.World) {
				entry, shard := w.StartGroup(1)[0], w.StartGroup(1)[0]
				entry.Must("RAFT", "SHARD", "ADD", shard.Address())
				entry.Must("RAFT", "SHARD", "MOVE", "3300", shard.Address()) // the slot of b
				w.Advance(5 * time.Second)
				client := dial(w, entry)
				client.Want("SET b first", "OK")
				w.Advance(c.idle)
				w.Cut(entry)
				w.Advance(c.cutBefore)
				client.Send("SET", "b", "old")
				w.Advance(700 * time.Millisecond)
				client.Close()
				shard.Must("SET", "b", "new")
				w.Advance(slack)
				w.Network.Heal()
				w.Advance(15 * time.Second)
				dial(w, shard).Want("GET b", `"new"`)
			})
		})
	}
}

func TestThawedMemberEvictsByTheCurrentPolicy(t *testing.T) {
	run(t, func(w *simnode.World) {
		nodes := startGroup(w, "--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lru")
		c := dial(w, nodes[1])
		c.Want("PING", "PONG")
		nodes[1].Freeze()
		c.Send("DEL", "k")
		c.Close()
		nodes[0].Must("CONFIG", "SET", "maxmemory-policy", "noeviction")
		nodes[0].Must("SET", "k", "new")
		w.Advance(time.Second)
		nodes[1].Thaw()
		w.Advance(5 * time.Second)
		dial(w, nodes[0]).Want("GET k", `"new"`)
	})
}
