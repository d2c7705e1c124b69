package restarts

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

const (
	// pauseMaxBehindHAProxy is what docs/connecting.md promises.
	pauseMaxBehindHAProxy = 10 * time.Second
	// silenceMax is how long a fault lasts if some client is not served. On the other routes, each
	// must be served before that.
	silenceMax = 30 * time.Second
	rebootTime = 3 * time.Second
	// nginxFailTimeout is how long dist/nginx.conf avoids a member, with the rounding of nginx.
	nginxFailTimeout = 4 * time.Second
)

// The faults that close no socket.
const (
	powerLoss = "power loss"
	reboot    = "reboot"
	frozen    = "frozen"
	// An instant reboot is over before the health checks fail, so only keepalives reveal it.
	instantReboot = "instant reboot"
)

type silentFault struct {
	kind     string
	ofLeader bool
}

var silentFaults = []silentFault{{powerLoss, true}, {powerLoss, false}, {reboot, true}, {reboot, false}, {frozen, true}, {frozen, false}}

func (f silentFault) title() string {
	if f.ofLeader {
		return f.kind + ", leader"
	}
	return f.kind + ", follower"
}

// TestSilentFaults is the short form. An overloaded machine may prolong any pause, so one of three
// attempts has to be in time.
func TestSilentFaults(t *testing.T) {
	t.Parallel()
	d := &deployment{t: t, isCache: true, routes: balancedRoutes, machines: separateMachines(t)}
	d.start(goLibraries()[:2])
	for _, f := range []silentFault{{powerLoss, true}, {frozen, false}, {instantReboot, false}} {
		for attempt := 1; ; attempt++ {
			overdue := d.measureSilentFault(f)
			if len(overdue) == 0 {
				break
			}
			if attempt == 3 {
				t.Fatalf("%s: these were not served again in time: %v", f.title(), overdue)
			}
		}
	}
}

// TestHAProxyKeepsClientsOfLiveMember stalls a member briefly, drops its packets to the balancer
// briefly, and then lets it answer 503 for longer than the checks wait for a silent one.
func TestHAProxyKeepsClientsOfLiveMember(t *testing.T) {
	t.Parallel()
	d := &deployment{t: t, options: "--no-leader-timeout 0", routes: []string{viaHAProxy}, machines: separateMachines(t)}
	d.start(goLibraries()[:1])
	m, others := d.machines[0], d.machines[1:]
	d.gatherClientsAt(m)
	from := time.Now()
	d.inflict(frozen, m, nil, func() { pass(2 * time.Second) })
	d.mustServeClients()
	m.nft(t, "table ip gap { chain i { type filter hook input priority 0; ip saddr "+m.hostAt(254)+" drop; }; }")
	pass(3 * time.Second)
	m.nft(t, "delete table ip gap")
	d.mustServeClients()
	m.changeBlackholes(t, "add", others)
	pass(8 * time.Second)
	m.changeBlackholes(t, "del", others)
	d.settle()
	for i, o := range d.report("stalled, unreachable, and cut off", from) {
		if c := d.clients[i]; o.errors > 0 && !slices.Contains([]string{"NOQUORUM", "TIMEOUT"}, strings.Fields(o.firstError)[0]) {
			t.Errorf("%s: %s", c.key(), o.firstError)
		}
	}
}

// measureSilentFault prints the outcome, and returns the clients that waited too long.
func (d *deployment) measureSilentFault(f silentFault) (overdue []string) {
	victim := d.awaitLeader(nil)
	if !f.ofLeader {
		victim = d.machines[(slices.Index(d.machines, victim)+1)%len(d.machines)]
	}
	d.gatherClientsAt(victim)
	from := time.Now()
	d.inflict(f.kind, victim, func() { d.startServer(victim, d.awaitLeader(victim)) }, func() { _ = d.awaitClients(silenceMax) })
	d.settle()
	for i, o := range d.report(f.title(), from) {
		if c := d.clients[i]; o.longestPause >= silenceMax || c.route == viaHAProxy && o.longestPause > pauseMaxBehindHAProxy {
			overdue = append(overdue, c.key())
		}
	}
	return overdue
}

// inflict causes a fault, and ends it when await has returned, or after rebootTime.
func (d *deployment) inflict(kind string, m *machine, startProcesses, await func()) {
	switch kind {
	case powerLoss:
		m.powerOff(d.t)
		await()
		m.powerOn(d.t)
		startProcesses()
	case reboot, instantReboot:
		if m.powerOff(d.t); kind == reboot {
			pass(rebootTime)
		}
		m.powerOn(d.t)
		startProcesses()
		await()
	case frozen:
		m.signal(d.t, syscall.SIGSTOP)
		await()
		m.signal(d.t, syscall.SIGCONT)
	}
}

// gatherClientsAt moves the clients of the balancers to one member, so that its fault hits them
// all. The others reset their connections meanwhile.
func (d *deployment) gatherClientsAt(m *machine) {
	if d.isRedis || d.isShard || d.routes[0] == viaCluster { // they are all at the master
		return
	}
	others := slices.DeleteFunc(slices.Clone(d.machines), func(other *machine) bool { return other == m })
	for _, other := range others {
		other.nft(d.t, fmt.Sprintf("table ip away { chain i { type filter hook input priority 0; "+
			"ip saddr %s tcp dport %d reject with tcp reset; }; }", other.hostAt(254), other.port))
	}
	balanced := &deployment{t: d.t}
	balanced.clients = slices.DeleteFunc(slices.Clone(d.clients), func(c *client) bool { return c.route == viaSentinel })
	balanced.mustServeClients()
	for _, other := range others {
		other.nft(d.t, "delete table ip away")
	}
	if slices.Contains(d.routes, viaNginx) {
		pass(nginxFailTimeout)
	}
	d.mustServeClients()
}

// pass lets the duration of a fault, or of a balancer's memory of it, go by.
func pass(d time.Duration) { time.Sleep(d) }
