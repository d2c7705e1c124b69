package chaos

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
)

// fault happens to the group, and has ended when do returns.
type fault struct {
	name  string
	needs needs
	do    func(l *lane) error
}

// needs names requirements that not every machine fulfils.
type needs int

const (
	nothing        needs = iota + 1
	cuts                 // namespaces for networks
	slow                 // and links that delay
	disks                // disks of their own
	disksAndCuts         // both
	minutes              // it takes minutes, which the short form does not have
	minutesAndCuts       // both
)

const (
	longFault = 10 * time.Second // a fault that takes longer is logged
	seldom    = 3                // faults that take minutes are chosen this many times less often
)

// lane is a sequence of random faults. The first lane is for faults of nodes, the second for the
// others: clocks, slow links, disconnected clients. Only a lane's own goroutine uses its random
// numbers. So a seed chooses the same faults again, though not at the same moments. A third lane
// is for local members.
type lane struct {
	*harness
	rng    *rand.Rand
	faults []fault
}

func (tr *harness) newLanes(seed uint64) (list []*lane) {
	for i, faults := range [][]fault{
		slices.Concat(processFaults(), networkFaults(), memberFaults(), diskFaults(), shardFaults(), replicaFaults(), mixedFaults()),
		secondaryFaults(),
		localFaults(),
	} {
		l := &lane{harness: tr, rng: rand.New(rand.NewPCG(seed, uint64(i)+1))}
		for _, f := range faults {
			if tr.has(f.needs) && suitsDurability(f) && named(f.name, *only) {
				l.faults = append(l.faults, f)
			}
		}
		list = append(list, l)
	}
	return list
}

func (tr *harness) has(n needs) bool {
	switch n {
	case cuts:
		return tr.net != nil
	case slow:
		return tr.net != nil && tr.net.links != nil
	case disks:
		return tr.disks != nil
	case disksAndCuts:
		return tr.has(disks) && tr.has(cuts)
	case minutes:
		return *duration >= time.Minute
	case minutesAndCuts:
		return tr.has(minutes) && tr.has(cuts)
	}
	return true
}

// disturb makes faults happen in all lanes for some time.
func (tr *harness) disturb(length time.Duration) {
	end := time.Now().Add(length)
	var lanes sync.WaitGroup
	var mu sync.Mutex
	for _, l := range tr.lanes {
		if len(l.faults) == 0 {
			continue
		}
		lanes.Go(func() {
			for time.Now().Before(end) && !tr.Failed() {
				l.sleepUpTo(2 * *interval)
				f := l.choose()
				if len(tr.shards) > 1 {
					l.harness = tr.shards[l.rng.IntN(len(tr.shards))]
				}
				begin := tr.now()
				tr.Logf("%8.3f s: %s", begin.Seconds(), f.name)
				if err := f.do(l); err != nil {
					tr.Errorf("%s: %v", f.name, err)
				}
				if took := tr.now() - begin; took > longFault {
					tr.Logf("%8.3f s: %s took %s", tr.now().Seconds(), f.name, took.Round(time.Second))
				}
				mu.Lock()
				tr.faults[f.name]++
				mu.Unlock()
				if l == tr.lanes[0] {
					l.checkAlive(f.name)
				}
			}
		})
	}
	lanes.Wait()
}

func (l *lane) choose() fault {
	for {
		if f := l.faults[l.rng.IntN(len(l.faults))]; f.needs != minutes && f.needs != minutesAndCuts || len(l.faults) == 1 ||
			l.rng.IntN(seldom) == 0 {
			return f
		}
	}
}

// checkAlive checks that no process has ended by itself. One whose disk was full may end during the
// fault or right after it.
func (l *lane) checkAlive(after string) {
	for _, n := range l.rig.Running() {
		select {
		case <-n.Srv.Done():
			end := lastLine(n.Srv.Tail())
			// as a full ext4 may report it
			directWrite := strings.HasSuffix(after, "is full") && strings.Contains(end, "input/output error")
			if directWrite || strings.Contains(end, "no space left on device") {
				l.Logf("          %s exited: %s", n.Name, end)
				n.Kill()
				if err := n.Start(); err != nil {
					l.Errorf("after %q: %v", after, err)
				}
				continue
			}
			l.Errorf("%s exited by itself after %q:\n%s", n.Name, after, n.Srv.Tail())
			n.Srv = nil
		default:
		}
	}
}

// sleepUpTo waits for a random time up to limit.
func (l *lane) sleepUpTo(limit time.Duration) { l.wait(time.Duration(l.rng.Int64N(int64(limit)))) }

// leader returns the node that leads, or any node if that is not clear.
func (l *lane) leader() *cluster.Node {
	any := l.any()
	for _, n := range l.voters() {
		if info, err := n.Info(); err == nil && info["leader"] == info["node"] {
			return n
		}
	}
	return any
}

func (l *lane) any() *cluster.Node { return l.rig.Nodes[l.rng.IntN(voters)] }

// two returns two adjacent nodes.
func (l *lane) two() []*cluster.Node {
	i := l.rng.IntN(voters)
	return []*cluster.Node{l.rig.Nodes[i], l.rig.Nodes[(i+1)%voters]}
}

// other is a voter that is not n.
func (l *lane) other(n *cluster.Node) *cluster.Node {
	i := l.rng.IntN(voters - 1)
	rest := slices.DeleteFunc(slices.Clone(l.voters()), func(x *cluster.Node) bool { return x == n })
	return rest[i%len(rest)]
}

func (l *lane) index(n *cluster.Node) int {
	i := slices.Index(l.rig.Nodes, n)
	if i < 0 {
		panic("no such node: " + n.Name)
	}
	return l.base + i
}

// startAll starts nodes and waits until all of them serve.
func startAll(nodes []*cluster.Node) error {
	for _, n := range nodes {
		if err := n.Launch(); err != nil {
			return err
		}
	}
	for _, n := range nodes {
		if err := n.Srv.WaitReady(startMax); err != nil {
			return fmt.Errorf("%s: %w", n.Name, err)
		}
	}
	return nil
}
