package cluster

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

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

func withKey(line, key string) []string { return strings.Fields(strings.ReplaceAll(line, "$key", key)) }

func (r *rig) createQueue(take, key string) {
	r.t.Helper()
	if strings.HasPrefix(take, "X") {
		r.expect(r.Nodes[0], "OK", "XGROUP", "CREATE", key, "g", "0", "MKSTREAM")
	}
}

// awaitReports waits a little longer than a member takes to report a waiting client to the others.
func awaitReports() { time.Sleep(100 * time.Millisecond) }

// TestWorkersAreServedInOrderOfArrival has the producer at the member whose workers came last. The
// order holds only while the members answer within a tenth of a second, so a busy machine may need
// many tries. Without the reports, the last two workers would win in each of them.
func TestWorkersAreServedInOrderOfArrival(t *testing.T) {
	t.Parallel()
	const tries = 30
	r := form(t, 3)
	for i, kind := range queueKinds {
		for try := 1; ; try++ {
			order := r.orderOfService(kind.take, kind.add, fmt.Sprintf("jobs%d-%d", i, try))
			if slices.IsSorted(order) {
				break
			}
			if try == tries {
				t.Errorf("%s: the workers were served in the order %v", kind.take, order)
				break
			}
		}
	}
}

func (r *rig) orderOfService(take, add, key string) (order []int) {
	r.createQueue(take, key)
	members := []int{2, 1, 1, 2, 0, 0}
	served := make(chan int, len(members))
	for i, member := range members {
		worker := r.block(r.Nodes[member], 1, withKey(take, key)...)[0]
		go func() {
			worker.Deadline(time.Now().Add(askMax))
			if reply, err := worker.Read(); err != nil || reply.Err() != nil {
				r.t.Errorf("%s: %v, %v", take, reply, err)
			}
			served <- i
		}()
		awaitReports()
	}
	for range members {
		_, err := r.Nodes[0].Do(withKey(add, key)...)
		r.must(err)
		order = append(order, <-served)
	}
	return order
}

// TestWorkersOfALostMemberKeepNoJobs: the first workers are at a member that hangs or dies.
func TestWorkersOfALostMemberKeepNoJobs(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*Node){"hangs": (*Node).Pause, "dies": (*Node).Kill} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := form(t, 3)
			leader, err := r.Leader()
			r.must(err)
			lost := r.Nodes[(slices.Index(r.Nodes, leader)+1)%len(r.Nodes)]
			r.block(lost, 3, "BLPOP", "jobs", "0")
			worker := r.block(leader, 1, "BLPOP", "jobs", "0")[0]
			awaitReports()
			lose(lost)
			r.expect(leader, "(integer) 1", "RPUSH", "jobs", "x")
			worker.gets(`["jobs" "x"]`)
		})
	}
}

func TestIdleWorkersWriteNoEntries(t *testing.T) {
	t.Parallel()
	const rounds = 30
	r := form(t, 3)
	applied := func() int {
		index, err := strconv.Atoi(r.raftField(r.Nodes[0], "applied_index"))
		r.must(err)
		return index
	}
	for i, kind := range queueKinds {
		key, c := fmt.Sprint("jobs", i), wire.MustDial(t, r.Nodes[i%len(r.Nodes)].Addr())
		r.createQueue(kind.take, key)
		timeout := " 0.001"
		if strings.HasPrefix(kind.take, "X") {
			timeout = " 1"
		}
		before := applied()
		for range rounds {
			if reply, err := c.Do(withKey(strings.Replace(kind.take, " 0", timeout, 1), key)...); err != nil || reply.String() != "(nil)" {
				t.Fatalf("%s = %v, %v", kind.take, reply, err)
			}
		}
		if entries := applied() - before; entries > rounds/2 { // the log's clock needs some
			t.Errorf("%s timed out %d times, and the log has grown by %d entries", kind.take, rounds, entries)
		}
	}
}
