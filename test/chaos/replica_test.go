package chaos

import (
	"cmp"
	"crypto/sha1"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// With -replica the first group is a full cache that evicts keys with a deadline. A second group
// follows it by REPLICAOF, and has readers. Each fault happens to one of the groups.
var replicated = flag.Bool("replica", false, "run a replica group of a source that evicts")

const (
	sourceMemory = "8mb"
	ledgerPause  = 10 * time.Millisecond

	// Sizes of the ledger's collections. A copy reads the first at once, and needs several steps
	// for the others.
	ledgerFields, ledgerMembers, ledgerItems = 20, 700, 600

	kindLedgerWrite = "EVAL ledger"
	kindLedgerRead  = "EVAL_RO replica"

	// ledgerWrite counts, and writes the number to a hash, a sorted set and a list. So the count
	// tells what all of them must hold. It adds keys that can be evicted.
	ledgerWrite = `
local n = redis.call('INCR', KEYS[1])
redis.call('HSET', KEYS[2], n % ARGV[1], n)
redis.call('ZADD', KEYS[3], n, n % ARGV[2])
redis.call('RPUSH', KEYS[4], n)
redis.call('LTRIM', KEYS[4], -ARGV[3], -1)
for i = 1, 3 do redis.call('SET', KEYS[1] .. ':' .. n .. ':' .. i, string.rep('x', 300), 'EX', 10000000) end
return n`
	ledgerRead = `
local n = tonumber(redis.call('GET', KEYS[1]) or 0)
return {n, redis.call('HLEN', KEYS[2]), redis.call('ZCARD', KEYS[3]), redis.call('LLEN', KEYS[4]),
	tonumber(redis.call('HGET', KEYS[2], n % ARGV[1]) or 0), tonumber(redis.call('ZRANGE', KEYS[3], -1, -1, 'WITHSCORES')[2] or 0),
	tonumber(redis.call('LINDEX', KEYS[4], -1) or 0)}`
)

// sourceOptions returns the further options of the first group.
func sourceOptions() []string {
	if !*replicated {
		return nil
	}
	return []string{"--maxmemory", sourceMemory, "--maxmemory-policy", "volatile-adaptive"}
}

// addReplicaGroup fills the first group until it evicts, and starts the second.
func (tr *harness) addReplicaGroup() {
	source := tr.rig.Nodes[0]
	for i := 0; ; i++ {
		_, err := source.Do("EVAL", "for i=1,1000 do redis.call('SET',ARGV[1]..i,string.rep('x',300),'EX',10000000) end", "0",
			fmt.Sprint("filler:", i, ":"))
		stats, err2 := source.Do("INFO", "stats")
		if err := errors.Join(err, err2); err != nil {
			tr.Fatal(err)
		}
		if !strings.Contains(stats.Text, "evicted_keys:0\r") {
			break
		}
	}
	second := &harness{T: tr.T, dir: filepath.Join(tr.dir, "replica"), net: tr.net, base: voters + 1, faultMax: tr.faultMax,
		began: tr.began,
		trap:  tr.trap, clocks: slices.Clone(tr.clocks), disks: slices.Clone(tr.disks), source: tr}
	args := tr.rig.Args[:len(tr.rig.Args)-len(sourceOptions())]
	second.rig = &cluster.Rig{Binary: tr.rig.Binary, Dir: second.dir, Args: args, Timeout: startMax}
	second.startGroup()
	tr.shards = append(tr.shards, second)
	if second.shards = tr.shards; second.disks == nil {
		tr.disks = nil
	}
	if err := second.replicate(source); err != nil {
		tr.Fatal(err)
	}
	// Keys with a deadline may be evicted, leases are not copied, and history is short.
	tr.workloads = slices.DeleteFunc(tr.workloads, func(w workload) bool { return named(w.name, "expiry,leases,etcd,followers") })
	tr.workloads = append(tr.workloads, workload{
		name: "replica", clientsPerNode: 2, run: useLedger, final: compareReplica, check: checkLedger,
	})
}

// replicate makes this group follow a member of the source. A new address also ends the pause
// between two copies.
func (tr *harness) replicate(from *cluster.Node) error {
	asked := 0
	return process.Until(startMax, func() error {
		asked++
		_, err := tr.voters()[asked%voters].Do("REPLICAOF", from.Host, strconv.Itoa(from.Port))
		return err
	})
}

func replicaFaults() []fault {
	if !*replicated {
		return nil
	}
	return []fault{{"the replica group has to copy again", nothing, (*lane).forceCopy}}
}

// forceCopy compacts changes that the replica group lacks.
func (l *lane) forceCopy() error {
	source, replica := &lane{harness: l.shards[0], rng: l.rng}, l.shards[1]
	nodes := replica.rig.Running()
	for _, n := range nodes {
		n.Pause()
	}
	l.sleepUpTo(l.faultMax)
	err := source.compactHistory()
	for _, n := range nodes {
		n.Resume()
	}
	l.sleepUpTo(l.faultMax)
	return errors.Join(err, replica.replicate(source.any()))
}

// ledgerCall returns a call of one of the two scripts. The ledger is the same in all rounds.
func ledgerCall(command, script string) []string {
	return []string{command, script, "4", "ledger", "ledger:hash", "ledger:zset", "ledger:list",
		strconv.Itoa(ledgerFields), strconv.Itoa(ledgerMembers), strconv.Itoa(ledgerItems)}
}

func useLedger(tr *harness, h *history, c *client) {
	kind, call := kindLedgerWrite, ledgerCall("EVAL", ledgerWrite)
	if c.id/voters%2 == 0 {
		kind, call = kindLedgerRead, ledgerCall("EVAL_RO", ledgerRead)
		c.node = tr.shards[1].voters()[c.id%voters]
	}
	for ; tr.running(); tr.wait(ledgerPause) {
		o := op{kind: kind, client: c.id, begin: tr.now()} // without the long arguments
		o.reply, o.result = c.do(call)
		o.conn, o.end = c.conns, tr.now()
		h.add(o)
	}
}

// compareReplica waits until the replica group has the keys of the source.
func compareReplica(tr *harness, h *history, _ *client) {
	states := map[int64]bool{}
	for _, o := range h.ops {
		if o.kind == kindLedgerRead && o.ok() {
			states[o.reply.Elems[0].Int] = true
		}
	}
	tr.Logf("readers of the replica group have seen %d states", len(states))
	source, replica := tr.voters()[0], tr.shards[1]
	for _, from := range tr.voters()[:2] { // one of the two is a new address
		if err := replica.replicate(from); err != nil {
			tr.Error(err)
		}
	}
	contents := func(n *cluster.Node) (string, error) {
		keys, err := n.Do("KEYS", "*")
		ledger, err2 := n.Do(ledgerCall("EVAL_RO", ledgerRead)...)
		names := slices.Sorted(slices.Values(texts(keys)))
		return fmt.Sprintf("the ledger %s and %d keys with the hash %x", ledger, len(names), sha1.Sum([]byte(strings.Join(names, " ")))),
			errors.Join(err, err2)
	}
	err := process.Until(startMax, func() error {
		want, err := contents(source)
		got, err2 := contents(replica.voters()[0])
		if err = errors.Join(err, err2); err == nil && got != want {
			err = fmt.Errorf("the replica group has %s; its source has %s", got, want)
		}
		return err
	})
	if err != nil {
		tr.Error(err)
	}
}

// checkLedger checks that the replica group shows only states that its source has had, in their
// order.
func checkLedger(ops []op) (wrong []string) {
	reads := slices.DeleteFunc(slices.Clone(ops), func(o op) bool { return o.kind != kindLedgerRead || !o.ok() })
	sortOps(reads)
	byEnd := slices.SortedFunc(slices.Values(reads), func(a, b op) int { return cmp.Compare(a.end, b.end) })
	count := func(o op) int64 { return o.reply.Elems[0].Int }
	var newest *op // of the reads that have ended
	for _, o := range reads {
		n, got := count(o), []int64{}
		for _, e := range o.reply.Elems {
			got = append(got, e.Int)
		}
		if want := []int64{n, min(n, ledgerFields), min(n, ledgerMembers), min(n, ledgerItems), n, n, n}; !slices.Equal(got, want) {
			wrong = append(wrong, fmt.Sprintf("a state that the source never had, want %v: %s", want, o))
		}
		for ; len(byEnd) > 0 && byEnd[0].end < o.begin; byEnd = byEnd[1:] {
			if newest == nil || count(byEnd[0]) > count(*newest) {
				newest = &byEnd[0]
			}
		}
		if newest != nil && n < count(*newest) {
			wrong = append(wrong, fmt.Sprintf("the replica group went back:\n%s\n%s", newest, o))
		}
	}
	return wrong[:min(len(wrong), 10)]
}

func TestLedgerChecker(t *testing.T) {
	for _, test := range []struct{ name, history, want string }{
		{"states of the source", `
			0 5 1 REPLICA = [(2) (2) (2) (2) (2) (2) (2)]
			1 6 2 REPLICA = [(1) (1) (1) (1) (1) (1) (1)]
			7 8 1 REPLICA = [(30) (20) (30) (30) (30) (30) (30)]`, ""},
		{"a field is missing", `
			0 5 1 REPLICA = [(2) (1) (2) (2) (2) (2) (2)]`, "never had"},
		{"an earlier state", `
			0 5 1 REPLICA = [(2) (2) (2) (2) (2) (2) (2)]
			6 7 2 REPLICA = [(1) (1) (1) (1) (1) (1) (1)]`, "went back"},
	} {
		if got := strings.Join(checkLedger(parseHistory(t, test.history)), "\n"); !strings.Contains(got, test.want) || test.want == "" &&
			got != "" {
			t.Errorf("%s: said %q, want %q", test.name, got, test.want)
		}
	}
}
