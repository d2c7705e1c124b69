package restarts

import (
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// pauseMaxAtLocalMember holds on an idle host.
const pauseMaxAtLocalMember = 1500 * time.Millisecond

// localDeployment is a full cache with TLS between its members. The clients use the local member on
// the test's own machine.
type localDeployment struct {
	*deployment
	own, other *machine // with local members

	feeding sync.Mutex
	fed     int // messages, and jobs for each worker
}

// TestLocalMember is the short form. An overloaded machine may prolong an election beyond a
// timeout, so one of three attempts has to go unnoticed.
func TestLocalMember(t *testing.T) {
	t.Parallel()
	d := startLocalDeployment(t, goLibraries()[:2])
	for attempt := 1; ; attempt++ {
		noticed := d.measureLocal("frozen, leader", silenceMax, func() { d.inflictOnVoter(silentFault{frozen, true}) })
		if len(noticed) == 0 {
			return
		}
		if attempt == 3 {
			t.Fatal(noticed)
		}
	}
}

func TestCampaignAtLocalMember(t *testing.T) {
	if *rounds == 0 || !regexp.MustCompile(*only).MatchString("local") {
		t.Skip("it takes minutes and needs root: make restarts")
	}
	d := startLocalDeployment(t, installLibraries(t))
	faults := map[string]func(){
		"rolling restart": d.restartAll, "hand-over": d.handOver, "leader killed": d.killLeader,
		"leader cut off": func() {
			leader, all := d.awaitLeader(nil), append([]*machine{d.other}, d.machines...)
			leader.changeBlackholes(t, "add", all)
			pass(faultDuration)
			leader.changeBlackholes(t, "del", all)
		},
	}
	for _, f := range silentFaults {
		faults[f.title()] = func() { d.inflictOnVoter(f) }
		faults[f.kind+", another local member"] = func() {
			d.inflict(f.kind, d.other, func() { d.startServer(d.other, d.machines[0]) }, func() { pass(downtimeMin) })
		}
	}
	for _, title := range slices.Sorted(maps.Keys(faults)) {
		for i := 0; i < *rounds && regexp.MustCompile(*onlyFaults).MatchString(title); i++ {
			if noticed := d.measureLocal(title, pauseMaxAtLocalMember, faults[title]); len(noticed) > 0 {
				t.Errorf("%s: %v", title, noticed)
			}
		}
	}
}

func startLocalDeployment(t *testing.T, libraries []library) *localDeployment {
	voters, locals := separateMachines(t), loopbackMachines(t)[:2]
	d := &localDeployment{own: locals[0], other: locals[1], deployment: &deployment{t: t, isCache: true, machines: voters,
		options: "--maxmemory 64mb --evict-databases 1"}}
	d.own.host = voters[0].hostAt(254)
	d.other.host, d.other.bridge, d.other.namespace = voters[0].hostAt(4), voters[0].bridge, voters[0].bridge+"-3"
	d.other.createNetwork(t)
	t.Cleanup(func() { d.other.deleteNetwork(t) })
	authority := certs.NewAuthority(t)
	for _, m := range slices.Concat(voters, locals) {
		id := authority.Issue(t, m.host)
		m.tlsPort = process.MustPort(t)
		m.options = fmt.Sprintf(" --tls-cluster yes --tls-port %d --tls-ca-cert-file %s --tls-cert-file %s --tls-key-file %s",
			m.tlsPort, authority.File, id.CertFile, id.KeyFile)
	}
	d.startServers()
	file, err := filepath.Abs("../../../dist/local.conf")
	check(t, err)
	for _, m := range locals {
		m.options += " --include " + file + " --unixsocket socket"
		d.startServer(m, voters[0])
	}
	address := d.own.address(d.own.port)
	filler := wire.MustDial(t, address)
	filler.MustDo(t, "SELECT", "1")
	for i := range 700 {
		filler.MustDo(t, "SET", strconv.Itoa(i), strings.Repeat("p", 100_000))
	}
	d.addClients(libraries, viaLocal, []string{address})
	every(t, feedInterval/2, d.feedOwn)
	d.mustServeClients()
	return d
}

// feedOwn is deployment.feed at the local member, and counts what it sends.
func (d *localDeployment) feedOwn() {
	d.feeding.Lock()
	defer d.feeding.Unlock()
	d.fed++
	d.own.ask(d.own.port, "PUBLISH news x")
	for _, c := range d.clients {
		if c.role == worker {
			d.own.ask(d.own.port, "RPUSH "+c.key()+" job")
		}
	}
}

func (d *localDeployment) inflictOnVoter(f silentFault) {
	victim := d.awaitLeader(nil)
	if !f.ofLeader {
		victim = d.machines[(slices.Index(d.machines, victim)+1)%len(d.machines)]
	}
	d.inflict(f.kind, victim, func() { d.startServer(victim, d.awaitLeader(victim)) }, func() { pass(downtimeMin) })
}

// census stops the feeding for a moment. It returns how many messages or jobs each client has
// missed so far, and the IDs of the clients' connections.
func (d *localDeployment) census() (missed []int, connections []string) {
	d.feeding.Lock()
	defer d.feeding.Unlock()
	pass(time.Second)
	for _, c := range d.clients {
		missed = append(missed, d.fed-len(c.history()))
	}
	list := d.own.ask(d.own.port, "RAFT LOCAL CLIENT LIST").Text
	ofClients := regexp.MustCompile(`(?m)^id=(\d+) .* cmd=(rpush|llen|blpop|subscribe|ping|exec) `)
	for _, match := range ofClients.FindAllStringSubmatch(list, -1) {
		connections = append(connections, match[1])
	}
	return missed, connections
}

// measureLocal prints the outcome of a fault, and describes what the clients have noticed.
func (d *localDeployment) measureLocal(title string, pauseMax time.Duration, fault func()) (noticed []string) {
	missedBefore, connectionsBefore := d.census()
	if len(connectionsBefore) < len(d.clients) {
		d.t.Fatalf("found %d connections of %d clients", len(connectionsBefore), len(d.clients))
	}
	from := time.Now()
	fault()
	d.settle()
	outcomes := d.report(title, from)
	missed, connections := d.census()
	for i, c := range d.clients {
		if o := outcomes[i]; o.errors > 0 || o.doubled > 0 || o.longestPause > pauseMax {
			noticed = append(noticed, fmt.Sprintf("%s: %+v", c.key(), o))
		}
		if c.role != writer && missed[i] != missedBefore[i] {
			noticed = append(noticed, fmt.Sprintf("%s has missed %d messages or jobs", c.key(), missed[i]-missedBefore[i]))
		}
	}
	for _, id := range connectionsBefore {
		if !slices.Contains(connections, id) {
			noticed = append(noticed, "connection "+id+" was closed")
		}
	}
	return noticed
}
