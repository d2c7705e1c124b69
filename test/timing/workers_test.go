package timing

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/simnode"
)

// skipMax is how long docs/guarantees.md lets a job wait for the workers of a dead member. It is
// also longer than a member takes to report a waiting client to the others.
const skipMax = 100 * time.Millisecond

// queueKinds has every blocking command that takes elements, and how to add a job for it. $key
// stands for the key.
var queueKinds = []struct{ take, add string }{
	{"BLPOP other $key 0", "RPUSH $key job"},
	{"BRPOP $key 0", "LPUSH $key job"},
	{"BLMPOP 0 1 $key LEFT COUNT 5", "RPUSH $key job job job"},
	{"BLMOVE $key active LEFT RIGHT 0", "RPUSH $key job"},
	{"BLMOVEM $key active LEFT RIGHT 0", "RPUSH $key job"},
	{"BRPOPLPUSH $key active 0", "LPUSH $key job"},
	{"BZPOPMIN $key 0", "EVAL redis.call('ZADD',KEYS[1],0,'job') 1 $key"},
	{"BZPOPMAX $key 0", "ZADD $key 0 job"},
	{"BZMPOP 0 1 $key MIN", "ZADD $key 0 job"},
	{"XREADGROUP GROUP g c BLOCK 0 STREAMS $key >", "XADD $key * job 1"},
}

// newQueue returns the commands of a kind for a new key.
func newQueue(n *simnode.Node, kind int, key string) (take, add string) {
	if strings.HasPrefix(queueKinds[kind].take, "X") {
		n.Must("XGROUP", "CREATE", key, "g", "0", "MKSTREAM")
	}
	return strings.ReplaceAll(queueKinds[kind].take, "$key", key), strings.ReplaceAll(queueKinds[kind].add, "$key", key)
}

// The producer is at each member in turn. Without the members' reports, its own workers would win.
func TestWorkersAreServedInOrderOfArrival(t *testing.T) {
	run(t, func(w *simnode.World) {
		nodes := startGroup(w)
		for kind := range queueKinds {
			for at, producer := range nodes {
				take, add := newQueue(producer, kind, fmt.Sprintf("jobs%d-%d", kind, at))
				if order := orderOfService(w, nodes, producer, take, add); !slices.IsSorted(order) {
					w.T.Errorf("%s: with the producer at member %d, the workers were served in the order %v", take, at, order)
				}
			}
		}
	})
}

func orderOfService(w *simnode.World, nodes []*simnode.Node, producer *simnode.Node, take, add string) (order []int) {
	members := []int{2, 1, 1, 2, 0, 0}
	served := make(chan int, len(members))
	for i, member := range members {
		worker := send(w, nodes[member], take)
		go func() {
			defer worker.Close()
			if reply, err := worker.Read(); err != nil || reply.Err() != nil {
				w.T.Errorf("%s: %v, %v", take, reply, err)
			}
			served <- i
		}()
		w.Advance(skipMax)
	}
	for range members {
		producer.Must(strings.Fields(add)...)
		order = append(order, <-served)
	}
	return order
}

// The first workers are at a member that hangs or dies.
func TestWorkersOfALostMemberKeepNoJobs(t *testing.T) {
	for name, lose := range map[string]func(*simnode.Node){"hangs": (*simnode.Node).Freeze, "dies": (*simnode.Node).Kill} {
		t.Run(name, func(t *testing.T) {
			run(t, func(w *simnode.World) {
				nodes := startGroup(w)
				for range 3 {
					send(w, nodes[1], "BLPOP jobs 0")
				}
				worker := send(w, nodes[0], "BLPOP jobs 0")
				w.Advance(skipMax)
				lose(nodes[1])
				nodes[0].Must("RPUSH", "jobs", "x")
				wantDuration(w, "the job", 0, skipMax+slack, func() { worker.Expect("* jobs x") })
			})
		})
	}
}

func TestIdleWorkersWriteNoEntries(t *testing.T) {
	run(t, func(w *simnode.World) {
		const rounds = 30
		nodes := startGroup(w)
		for kind := range queueKinds {
			c := dial(w, nodes[kind%len(nodes)])
			take, _ := newQueue(nodes[0], kind, fmt.Sprint("jobs", kind))
			timeout := " 0.001"
			if strings.HasPrefix(take, "X") {
				timeout = " 1"
			}
			w.Advance(slack)
			before := c.Field("raft", "applied_index")
			for range rounds {
				c.Match(strings.Replace(take, " 0", timeout, 1), "nil")
			}
			if entries := c.Field("raft", "applied_index") - before; entries > 2 { // the log's clock needs some
				w.T.Errorf("%s timed out %d times, and the log has grown by %d entries", take, rounds, entries)
			}
		}
	})
}

// Meanwhile another client writes to the key, without serving it.
func TestBlockedTimeout(t *testing.T) {
	run(t, func(w *simnode.World) {
		n := w.StartGroup(1)[0]
		worker, producer := dial(w, n), n.Connect()
		go func() {
			for err := error(nil); err == nil; {
				for _, line := range []string{"MULTI", "RPUSH x 1", "DEL x", "EXEC"} {
					_, err = producer.Do(strings.Fields(line)...)
				}
			}
		}()
		for _, timeout := range []time.Duration{10 * time.Millisecond, 120 * time.Millisecond, 300 * time.Millisecond} {
			wantDuration(w, "BLPOP", timeout, timeout+slack, func() { worker.Match(fmt.Sprint("BLPOP x ", timeout.Seconds()), "nil") })
		}
		worker.Contains("INFO clients", "blocked_clients:0\r", "total_blocking_keys:0\r")
	})
}

// The worker's member receives the push inside a snapshot.
func TestBlockedBySnapshot(t *testing.T) {
	run(t, func(w *simnode.World) {
		const valueBytes, logBytesMax = 1 << 20, 64 << 20 // the log keeps that much for a member that is away
		nodes := startGroup(w, "--no-leader-timeout", "0")
		worker := send(w, nodes[2], "BLPOP none jobs 0")
		w.Advance(skipMax)
		nodes[2].Freeze()
		value := strings.Repeat("x", valueBytes)
		for range logBytesMax/valueBytes + 8 {
			nodes[0].Must("SET", "big", value)
		}
		w.Advance(10 * time.Second) // the leader gives up the entries that wait for that member
		nodes[0].Must("RPUSH", "jobs", "x")
		nodes[0].Must("RAFT", "SNAPSHOT")
		nodes[1].Must("RAFT", "SNAPSHOT")
		nodes[2].Thaw()
		worker.Expect("* jobs x")
		dial(w, nodes[0]).Match("LLEN jobs", "0")
		if !strings.Contains(strings.Join(w.Log(), "\n"), "Received a snapshot") {
			w.T.Error("the member has caught up without a snapshot")
		}
	})
}
