package chaos

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/seeding"
)

var (
	duration     = flag.Duration("duration", 6*time.Second, "how long faults go on")
	roundTime    = flag.Duration("round", 4*time.Minute, "after which all comes to rest, and histories are checked")
	interval     = flag.Duration("interval", time.Second, "between the end of a fault and the next, on average")
	seed         = flag.Uint64("seed", seeding.Or(0), "of the choice of faults; 0 takes one from the clock")
	only         = flag.String("only", "", "faults whose names contain one of these, separated by commas")
	work         = flag.String("work", "", "workloads whose names contain one of these, separated by commas")
	program      = flag.String("binary", "", "server to run; built by default")
	few          = flag.String("large", "", "large-request-changes of the servers; 3 lets many requests run beside the log")
	extraOptions = flag.String("options", "", "more arguments for every server, such as --durability replicated")
	folder       = flag.String("folder", "", "in which a folder is made for data, logs, and histories, which stays when something is wrong")
)

const (
	voters   = 3
	startMax = 5 * time.Minute // limit for operations that normally take a moment; a run at the lowest priority spends much of it waiting
)

// harness is one run: a group, its clients, and the replies that they got.
type harness struct {
	*testing.T
	rig      *cluster.Rig
	dir      string
	old      string   // the program of an earlier release, with -mixed
	net      *network // nil: there are no namespaces
	disks    []*disk  // nil: there are no disks of their own
	clocks   []clock
	lanes    []*lane
	faultMax time.Duration
	began    time.Time

	shards []*harness // all groups; clients and counts belong to the first
	base   int        // the index of this group's first node in net, disks and clocks
	tag    string     // of keys that stay in this group
	moving sync.Mutex // held while the slot of the workloads is moved
	trap   *trap      // reads the logs of all groups
	locals *harness   // the local members, or nil
	source *harness   // the group that this one replicates from, or nil

	unclaimed    atomic.Pointer[cluster.Node] // see awaitClaim
	restoreSteps atomic.Int64                 // odd while a shard goes back to a backup, which loses writes to the slots that stay there

	round     int
	stop      chan struct{} // of the round's clients
	workloads []workload
	clients   sync.WaitGroup

	kinds, outcomes, faults tally
}

// workload is something that clients do, and the check of their replies.
type workload struct {
	name           string
	clientsPerNode int                                      // clients on every node
	open           func(tr *harness, h *history, c *client) // called before all others; may be nil
	run            func(tr *harness, h *history, c *client) // called until the round is over
	beforeFaults   func(tr *harness, rng *rand.Rand)        // called when all clients have begun; may be nil
	final          func(tr *harness, h *history, c *client) // called when all faults have ended; may be nil
	check          func(ops []op) []string                  // returns descriptions of results that cannot have happened; may be nil
}

func workloads() []workload {
	// followers records where the round begins
	return []workload{followers(), counters(), freshReads(), objects(), bank(), queues(), expiry(), leases(), buckets(), caches(),
		prefixes(), searches(), etcdWatches(), etcdLocks(), subscriberCounts(), splitPipelines(), shardMessages(), logins()}
}

func (tr *harness) now() time.Duration { return time.Since(tr.began) }

// key names a key of this round.
func (tr *harness) key(name string, numbers ...int) string {
	text := "r" + strconv.Itoa(tr.round) + ":" + name
	if *sharded {
		text = movingTag + text
	}
	for _, n := range numbers {
		text += ":" + strconv.Itoa(n)
	}
	return text
}

func (tr *harness) running() bool {
	select {
	case <-tr.stop:
		return false
	default:
		return !tr.Failed()
	}
}

// wait paces clients and faults. When the round is over it returns at once.
func (tr *harness) wait(pause time.Duration) {
	select {
	case <-time.After(pause):
	case <-tr.stop:
	}
}

func TestChaos(t *testing.T) {
	chosen := *seed
	if chosen == 0 {
		chosen = uint64(time.Now().UnixNano())
	}
	if *sharded && *replicated {
		t.Fatal("a shard cannot be followed: use -shards or -replica")
	}
	t.Logf("seed %d", chosen)
	tr := &harness{T: t, stop: make(chan struct{}), faultMax: 2 * time.Second, began: time.Now(), trap: &trap{},
		kinds: tally{}, outcomes: tally{}, faults: tally{}}
	tr.workloads = slices.DeleteFunc(workloads(), func(w workload) bool {
		return !named(w.name, *work) || named(w.name, "pipelines,messages") && !*sharded
	})
	if *mixed != "" || *sharded { // older releases lack DELPREFIX and client-scope; cluster clients see one shard
		tr.workloads = slices.DeleteFunc(tr.workloads, func(w workload) bool { return w.name == "prefixes" || w.name == "subscribers" })
	}
	if word, ok := unmatched(*work, tr.workloads, func(w workload) string { return w.name }); ok {
		t.Fatalf("-work: %q matches no workload of this run", word)
	}
	tr.form()
	if tr.shards = []*harness{tr}; *sharded {
		tr.addShard()
	}
	if *replicated {
		tr.addReplicaGroup()
	}
	if *withLocals {
		tr.addLocals()
	}
	tr.lanes = tr.newLanes(chosen)
	faults := slices.Concat(tr.lanes[0].faults, tr.lanes[1].faults, tr.lanes[2].faults)
	if word, ok := unmatched(*only, faults, func(f fault) string { return f.name }); ok {
		t.Fatalf("-only: %q matches no fault that is possible on this machine, with these flags", word)
	}
	for end := time.Now().Add(*duration); time.Now().Before(end) && !t.Failed(); tr.round++ {
		tr.oneRound(min(*roundTime, time.Until(end)), chosen)
	}
	summary := "no violation"
	if t.Failed() {
		summary = "FAILED; all is kept in " + tr.dir
	}
	t.Logf("seed %d, %s, %d rounds\n%d operations: %s\noutcomes: %s\n%d faults: %s\n%s", chosen,
		tr.now().Round(time.Second), tr.round, tr.kinds.total(), tr.kinds, tr.outcomes, tr.faults.total(), tr.faults, summary)
}

// named reports whether a name contains one of the words of a list, or the list is empty.
func named(name, list string) bool {
	return list == "" || slices.ContainsFunc(strings.Split(list, ","), func(word string) bool { return strings.Contains(name, word) })
}

// unmatched returns the first word of a list that selects none of the items.
func unmatched[T workload | fault](list string, items []T, name func(T) string) (word string, ok bool) {
	for word := range strings.SplitSeq(list, ",") {
		if !slices.ContainsFunc(items, func(item T) bool { return named(name(item), word) }) {
			return word, true
		}
	}
	return "", false
}

// oneRound lets clients work and faults happen. Then it ends the faults and checks the replies.
func (tr *harness) oneRound(length time.Duration, seed uint64) {
	tr.stop = make(chan struct{})
	histories := make([]*history, len(tr.workloads))
	id := 0
	for i, w := range tr.workloads {
		h := &history{}
		histories[i] = h
		if w.open != nil {
			tr.withSeparateClient(h, w.open)
		}
		for range w.clientsPerNode {
			for _, n := range tr.clientNodes() {
				c := &client{id: id, node: n, rng: rand.New(rand.NewPCG(seed, uint64(tr.round<<16+id)))}
				id++
				tr.clients.Go(func() {
					defer c.close()
					w.run(tr, h, c)
					tr.checkErrors(c)
				})
			}
		}
	}
	stopMoving := tr.keepMoving()
	for _, w := range tr.workloads {
		if w.beforeFaults != nil {
			w.beforeFaults(tr, rand.New(rand.NewPCG(seed, uint64(tr.round))))
		}
	}
	tr.disturb(length)
	if moves := stopMoving(); *sharded {
		tr.Logf("the keys have moved %d times", moves)
	}
	for _, g := range tr.shards {
		g.settle()
	}
	tr.awaitProgress(histories)
	close(tr.stop)
	tr.clients.Wait()
	tr.finishRound(histories)
	tr.check(histories)
}

// withSeparateClient calls a function with a client that does not belong to the round.
func (tr *harness) withSeparateClient(h *history, ask func(*harness, *history, *client)) {
	c := &client{id: -1, node: tr.rig.Nodes[0]}
	defer c.close()
	ask(tr, h, c)
	tr.checkErrors(c)
}

// finishRound sends the last requests and compares the nodes.
func (tr *harness) finishRound(histories []*history) {
	if tr.Failed() {
		return
	}
	var all sync.WaitGroup
	for i, w := range tr.workloads {
		histories[i].add(op{kind: calm, begin: tr.now(), end: tr.now()})
		if w.final != nil {
			all.Go(func() { tr.withSeparateClient(histories[i], w.final) })
		}
	}
	all.Wait()
	for _, g := range tr.shards {
		if err := errors.Join(g.rig.SameState(), g.compareLocals()); err != nil {
			tr.Error(err)
		} else if *withBackup {
			if err := g.compareBackup(tr.backupFolder()); err != nil {
				tr.Error("continuous backup:", err)
			}
		}
	}
}

// check checks the replies and counts them. It keeps the history if something is wrong.
func (tr *harness) check(histories []*history) {
	for i, w := range tr.workloads {
		for _, o := range histories[i].ops {
			if o.kind != calm {
				tr.kinds[o.kind]++
				tr.outcomes[o.result.String()]++
			}
		}
		if w.check == nil {
			continue
		}
		for _, text := range w.check(histories[i].ops) {
			tr.Errorf("%s: %s", w.name, clip(text))
		}
	}
	tr.Logf("round %d: %d operations, %v, %d faults so far", tr.round, tr.kinds.total(), tr.outcomes, tr.faults.total())
	if !tr.Failed() {
		return
	}
	for i, w := range tr.workloads {
		if err := histories[i].keep(tr.dir, w.name); err != nil {
			tr.Error(err)
		}
	}
	for _, n := range tr.rig.Running() {
		tr.Logf("%s ends with\n%s", n.Name, n.Srv.Tail())
	}
}

// clip shortens a long text for the screen. The whole history is in a file.
func clip(text string) string {
	const limit = 6000
	if len(text) > limit {
		return text[:limit] + "\n..."
	}
	return text
}

// form starts three nodes, in namespaces and on disks of their own if possible, and prepares a
// fourth.
func (tr *harness) form() {
	tr.Helper()
	tr.makeFolder()
	options := []string{"--write-timeout", "5000", "--protected-mode", "no", "--history-max-age", "60s"}
	if *mixed == "" {
		options = append(options, "--client-scope", "group")
	}
	if *sharded {
		options = append(options, "--cross-shard", "split")
	}
	if *few != "" {
		options = append(options, "--large-request-changes", *few)
	}
	options = slices.Concat(options, tr.backupOptions(), strings.Fields(withDurability(*extraOptions)))
	rig, err := cluster.NewRig(tr.dir, *program, append(options, sourceOptions()...)...)
	if err != nil {
		tr.Fatal(err)
	}
	tr.rig = rig
	rig.Timeout = startMax
	nodes := groups() * (voters + 1)
	if *replicated {
		nodes += voters + 1
	}
	if *withLocals {
		nodes += localCount
	}
	if tr.net, err = newNetwork(nodes); err != nil {
		need.Partial(tr, "networks are not cut, as there are no namespaces: %v", err)
		tr.net = nil
	} else {
		tr.Cleanup(tr.net.close)
		if tr.net.links == nil {
			need.Partial(tr, "links are not slowed down: %v", tr.net.why)
		}
	}
	tr.startGroup()
}

func (tr *harness) startGroup() {
	rig := tr.rig
	for i := range voters + 1 {
		if err := tr.addNodeSite(tr.base + i); err != nil {
			tr.Fatal(err)
		}
	}
	tr.mixPrograms()
	tr.makeDisks()
	tr.Cleanup(rig.Close)
	for i, n := range tr.voters() {
		var more []string
		if i > 0 {
			more = []string{"--join", rig.Nodes[0].Addr()}
		}
		if err := n.Start(more...); err != nil {
			tr.Fatal(err)
		}
	}
	if err := rig.AwaitVoters(voters); err != nil {
		tr.Fatal(err)
	}
}

// makeFolder makes the folder for all files, which is kept if something is wrong.
func (tr *harness) makeFolder() {
	err := os.MkdirAll(cmp.Or(*folder, os.TempDir()), 0o755)
	if err == nil {
		tr.dir, err = os.MkdirTemp(*folder, "redoubt-chaos-")
	}
	if err == nil {
		tr.dir, err = filepath.Abs(tr.dir)
	}
	if err != nil {
		tr.Fatal(err)
	}
	tr.Cleanup(func() {
		if !tr.Failed() {
			os.RemoveAll(tr.dir)
		}
	})
}

// addNodeSite prepares a node: its clock, its log, its network.
func (tr *harness) addNodeSite(i int) error {
	n, err := tr.rig.Add()
	if err != nil {
		return err
	}
	log, err := os.Create(filepath.Join(tr.dir, n.Name+".log"))
	if err != nil {
		return err
	}
	tr.Cleanup(func() { log.Close() })
	n.Log = io.MultiWriter(log, tr.trap)
	tr.clocks = append(tr.clocks, clock(filepath.Join(tr.dir, n.Name+".clock")))
	n.Prefix = "env REDOUBT_TEST_CLOCK=" + string(tr.clocks[i])
	if tr.net != nil {
		n.Host, n.Prefix = tr.net.host(i), "nsenter --net=/run/netns/"+tr.net.space(i)+" "+n.Prefix
		n.Args = []string{"--bind", n.Host, "--raft-bind", n.Host}
	}
	port, err := process.FreePort()
	if *sharded {
		n.Args = append(n.Args, slotArgs(i)...)
	} else {
		n.Args = append(n.Args, "--etcd-port", strconv.Itoa(port), "--etcd-progress-interval", "200")
	}
	return err
}

// makeDisks mounts one for each node.
func (tr *harness) makeDisks() {
	for i, n := range tr.rig.Nodes {
		d, err := newDisk(filepath.Join(tr.dir, n.Name+".disk"), filepath.Join(tr.dir, n.Name+".mount"))
		if err != nil {
			need.Partial(tr, "disks are not disturbed, as there are none of our own: %v", err)
			tr.disks = nil
			return
		}
		tr.Cleanup(d.close)
		tr.disks = append(tr.disks, d)
		n.Dir = filepath.Join(d.dir, "data")
		if err := os.MkdirAll(n.Dir, 0o755); err != nil {
			tr.Fatal(fmt.Errorf("disk of node %d: %w", i, err))
		}
	}
}

// settle waits until three nodes vote, and clients of all nodes get answers.
func (tr *harness) settle() {
	if tr.Failed() {
		return
	}
	if err := (&lane{harness: tr}).removeExtra(); err != nil {
		tr.Error(err)
	}
	if err := tr.rig.AwaitVoters(voters); err != nil {
		tr.Error(err)
	}
	for _, n := range tr.voters() {
		probe := []string{"SET", tr.tag + "settled", n.Name}
		if tr.source != nil {
			probe = []string{"RAFT", "INFO"} // it takes no writes, and no reads during a copy
		}
		if err := process.Until(startMax, func() error { _, err := n.Do(probe...); return err }); err != nil {
			tr.Error(err)
		}
	}
}
