package upgrade

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/messages"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/release"
)

const electionTimeout = time.Second

// setup is a configuration of the members.
type setup struct {
	formedBy              release.Release // by default the last one
	name                  string
	tls, leases, deferred bool
	// moreTLS returns further arguments of a member, which has an index from 0 to 2.
	moreTLS func(t *testing.T, member int, ca *certs.Authority) []string
}

// rolling is a group whose members are replaced under load.
type rolling struct {
	*group
	setup
	load       *load
	memberArgs map[*cluster.Node][]string // what both programs get
}

// TestRolling follows docs/upgrades.md under load: two members are upgraded and go back, and then
// all are upgraded.
func TestRolling(t *testing.T) {
	for _, s := range []setup{
		{name: "all options", tls: true, leases: true, deferred: true},
		{name: "defaults"}, {name: "TLS", tls: true}, {name: "leases", leases: true}, {name: "deferred syncs", deferred: true},
	} {
		t.Run(s.name, func(t *testing.T) {
			r := newRolling(t, s)
			a, b, c := r.Nodes[0], r.Nodes[1], r.Nodes[2]
			r.keepData(a)
			backup := filepath.Join(t.TempDir(), "backup")
			r.run(r.old, "backup", "--from", a.Addr(), "--out", backup)
			r.startLoad("counter:")

			r.stage("two members are upgraded")
			r.replace(c, r.new)
			r.leadUnderLoad(c)
			r.crash(c)
			r.leadUnderLoad(b)
			r.replace(b, r.new)
			r.leadUnderLoad(a)
			r.crash(a)

			r.stage("they go back")
			r.leadUnderLoad(c)
			r.replace(c, r.old)
			r.replace(b, r.old)
			r.leadUnderLoad(c)
			r.checkSemantics(r.from.Semantics)

			r.stage("all are upgraded")
			for _, n := range []*cluster.Node{c, a, b} {
				r.replace(n, r.new)
			}
			r.checkSemantics(uint64(keyspace.SemanticsNewest))
			r.checkLeases()
			r.finish()

			r.stage("after a new semantics version, the backup is the only way back")
			if r.from.Semantics < uint64(keyspace.SemanticsNewest) {
				r.checkOldProgramRefused(b)
			}
			r.checkRestore(r.old, backup)
		})
		if testing.Short() {
			break
		}
	}
}

// TestRollingShards upgrades two shards under load, and moves a slot between them at each stage.
func TestRollingShards(t *testing.T) {
	if testing.Short() {
		t.Skip("it needs six processes: `make upgrade` runs it")
	}
	s := setup{leases: true, deferred: true}
	one := newRolling(t, s)
	two := newRolling(t, s)
	one.awaitReply(one.Nodes[0], "OK", "CONFIG", "SET", "cross-shard", "split", "client-scope", "group")
	one.expect(one.Nodes[0], "RAFT|SHARD|ADD|"+two.Nodes[0].Addr(), "OK")
	one.expect(one.Nodes[0], "RPUSH|{c}moving|a|b", "2")
	two.fetchSlot("3300")                                   // {b}
	for _, n := range slices.Concat(one.Nodes, two.Nodes) { // the other shard gets the directives in the background
		one.awaitReply(n, "split", "CONFIG", "GET", "cross-shard")
	}
	one.startLoad("{a}")
	two.startLoad("{b}")
	plain := startPipelines(t, slices.Concat(one.Nodes, two.Nodes), "{a}", "{b}", "{c}", "")
	plain.splits.Store(true)
	published := messages.Options{Tags: []string{"{a}", "{b}", "{c}"}, Channel: "{c}news"}
	for _, n := range plain.nodes {
		published.Nodes = append(published.Nodes, n.Addr)
	}
	publishers := messages.Start(published)
	t.Cleanup(publishers.Stop)
	moveToAndFro := func() {
		for _, to := range []*rolling{two, one} {
			to.fetchSlot("7365") // {c}
			for _, n := range slices.Concat(one.Nodes, two.Nodes) {
				to.awaitReply(n, `["a" "b"]`, "LRANGE", "{c}moving", "0", "-1")
			}
			plain.awaitProgress()
		}
	}

	one.stage("one shard has a new leader, and the other a new follower")
	one.replace(one.Nodes[2], one.new)
	one.leadUnderLoad(one.Nodes[2])
	two.replace(two.Nodes[2], two.new)
	two.leadUnderLoad(two.Nodes[0])
	moveToAndFro()

	one.stage("a member goes back")
	one.replace(one.Nodes[2], one.old)
	moveToAndFro()

	for _, r := range []*rolling{one, two} {
		r.stage("a shard is upgraded")
		for _, n := range r.Nodes {
			r.replace(n, r.new)
			plain.awaitProgress()
		}
		r.checkSemantics(uint64(keyspace.SemanticsNewest))
		r.check(errors.Join(one.load.awaitProgress(), two.load.awaitProgress()))
	}
	moveToAndFro()

	one.stage("no message may be lost")
	one.check(publishers.AwaitProgress())
	publishers.BeStrict()
	moveToAndFro()

	one.stage("the leaders are restarted")
	for _, r := range []*rolling{one, two} {
		leader, err := r.Leader()
		r.check(err)
		r.replace(leader, r.new)
	}
	required, err := publishers.Finish()
	t.Logf("%d deliveries of messages were required", required)
	one.check(err)
	plain.finish()
	one.finish()
	two.finish()
}

// newRolling forms a group of the release.
func newRolling(t *testing.T, s setup) *rolling {
	timeout := strconv.FormatInt(electionTimeout.Milliseconds(), 10)
	r := &rolling{group: newEmptyGroup(t, "--election-timeout", timeout), setup: s, memberArgs: map[*cluster.Node][]string{}}
	authority := certs.NewAuthority(t)
	program := r.old
	if s.formedBy != (release.Release{}) {
		var err error
		program, err = s.formedBy.Program()
		r.check(err)
	}
	var join []string
	for i := range 3 {
		n, err := r.Add()
		r.check(err)
		address := n.Addr()
		if s.tls {
			port, err := process.FreePort()
			r.check(err)
			id := authority.Issue(t, n.Host)
			address = n.Host + ":" + strconv.Itoa(port)
			r.memberArgs[n] = []string{"--tls-port", strconv.Itoa(port), "--tls-cluster", "yes", "--tls-ca-cert-file", authority.File,
				"--tls-cert-file", id.CertFile, "--tls-key-file", id.KeyFile}
			if s.moreTLS != nil {
				r.memberArgs[n] = append(r.memberArgs[n], s.moreTLS(t, i, authority)...)
			}
		}
		r.configure(n, program)
		r.check(n.Start(join...))
		join = []string{"--join", address}
	}
	r.check(r.AwaitVoters(3))
	return r
}

// configure chooses the program and the arguments for the next start of a member.
func (r *rolling) configure(n *cluster.Node, program string) {
	n.Binary, n.Args = program, slices.Clone(r.memberArgs[n])
	if r.leases {
		n.Args = append(n.Args, "--read-consistency", "lease")
	}
	if r.deferred {
		n.Args = append(n.Args, "--durability", "replicated")
	}
}

func (r *rolling) startLoad(prefix string) {
	r.t.Helper()
	r.load = startLoad(r.Nodes, prefix)
	r.t.Cleanup(r.load.close)
	r.check(r.load.awaitProgress())
}

// replace stops a member and starts a program on its directory.
func (r *rolling) replace(n *cluster.Node, program string) {
	r.t.Helper()
	r.check(n.Stop(waitMax))
	r.configure(n, program)
	r.check(n.Start())
	r.check(r.load.awaitProgress())
}

// crash kills a member, and starts it again when the others have a leader.
func (r *rolling) crash(n *cluster.Node) {
	r.t.Helper()
	n.Kill()
	_, err := r.Leader()
	r.check(err)
	r.check(n.Start())
	r.check(r.load.awaitProgress())
}

func (r *rolling) leadUnderLoad(n *cluster.Node) {
	r.t.Helper()
	r.lead(n)
	r.check(r.load.awaitProgress())
}

// checkSemantics waits until a version is in force on all members.
func (r *rolling) checkSemantics(want uint64) {
	r.t.Helper()
	r.check(process.Until(waitMax, func() error {
		for _, n := range r.Nodes {
			if used, _ := r.semantics(n); used != want {
				return fmt.Errorf("%s is at semantics version %d, want %d", n.Name, used, want)
			}
		}
		return nil
	}))
}

// checkLeases checks that the members have not fallen back to a round trip for each read.
func (r *rolling) checkLeases() {
	r.t.Helper()
	for _, n := range r.Nodes {
		if r.leases {
			r.awaitReply(n, "read_lease:1", "INFO", "raft")
		}
	}
}

// finish stops the load, and checks that all members have every acknowledged write.
func (r *rolling) finish() {
	r.t.Helper()
	r.check(r.load.awaitProgress())
	r.load.close()
	r.compare("after the load")
	r.compareContent()
	for _, n := range r.Nodes {
		r.check(r.load.checkStored(n))
	}
}

// checkOldProgramRefused checks that the release neither opens nor damages an upgraded directory.
func (r *rolling) checkOldProgramRefused(n *cluster.Node) {
	r.t.Helper()
	r.check(n.Stop(waitMax))
	r.configure(n, r.old)
	if err := n.Start(); !errors.Is(err, process.ErrNotReady) || !strings.Contains(err.Error(), "newer version") {
		r.t.Fatalf("the release on an upgraded directory: %v, want an error about a newer version", err)
	}
	r.configure(n, r.new)
	r.check(n.Start())
	r.check(r.load.checkStored(n))
}

// fetchSlot moves a slot to this shard.
func (r *rolling) fetchSlot(slot string) {
	r.t.Helper()
	n := r.Nodes[0]
	r.awaitReply(n, "OK", "RAFT", "SHARD", "MOVE", slot, n.Addr())
	r.check(n.AwaitShards(2))
}
