package restarts

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const (
	// pauseMaxBehindHAProxy allows a split vote, and the delay with which a library reconnects.
	pauseMaxBehindHAProxy = 5 * time.Second
	// keepaliveMax is added after an instant reboot, which an idle connection notices that late.
	keepaliveMax = 5 * time.Second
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

// TestHAProxyKeepsClientsOfLiveMember stalls a member briefly, drops all packets of the balancer,
// takes all its connections, and then lets the member answer 503. An overloaded machine may prolong
// the stall or cause another, so each fault has three attempts.
func TestHAProxyKeepsClientsOfLiveMember(t *testing.T) {
	t.Parallel()
	d := &deployment{t: t, options: "--no-leader-timeout 0", routes: []string{viaHAProxy}, machines: separateMachines(t)}
	d.startServers()
	address := d.startHAProxy()
	m, others := d.machines[0], d.machines[1:]
	for title, fault := range map[string]func(){
		"a stall": func() { d.inflict(frozen, m, nil, func() { pass(200 * time.Millisecond) }) },
		"a gap at the balancer": func() {
			nft := need.Program(t, "nft")
			run(t, nft, fmt.Sprintf("table ip %s { chain i { type filter hook input priority 0; iifname %[1]s drop; }; }", m.bridge))
			pass(3 * time.Second)
			run(t, nft, "delete table ip "+m.bridge)
		},
		"too many clients": func() {
			for range haproxyConnsMax {
				c, err := wire.Dial(address, time.Minute)
				check(t, err)
				defer c.Close()
			}
			pass(2 * time.Second)
		},
		"a member without a leader": func() {
			m.changeBlackholes(t, "add", others)
			pass(7 * time.Second)
			m.changeBlackholes(t, "del", others)
		},
	} {
		for attempt := 1; ; attempt++ {
			err := connectionsSurvive(t, address, fault)
			if d.awaitHealthy(); err == nil {
				break
			}
			if attempt == 3 {
				t.Fatalf("%s has disconnected a client: %v", title, err)
			}
		}
	}
}

// connectionsSurvive returns an error if the fault ends the connection to any of three members.
func connectionsSurvive(t *testing.T, address string, fault func()) (err error) {
	conns := map[string]*wire.Conn{}
	process.Await(t, "the balancer uses all members", func() bool {
		c, err := wire.Dial(address, time.Minute)
		check(t, err)
		c.Deadline(time.Now().Add(2 * time.Minute))
		reply, _ := c.Do("CLIENT", "INFO")
		if member := regexp.MustCompile(`laddr=\S+`).FindString(reply.Text); member != "" && conns[member] == nil {
			conns[member] = c
		} else {
			c.Close()
		}
		return len(conns) == 3
	})
	fault()
	pass(time.Second) // HAProxy acts on its last checks
	for _, c := range conns {
		_, pingErr := c.Do("PING")
		err = errors.Join(err, pingErr)
		c.Close()
	}
	return err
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
	pauseMax := pauseMaxBehindHAProxy
	if f.kind == instantReboot {
		pauseMax += keepaliveMax
	}
	for i, o := range d.report(f.title(), from) {
		if c := d.clients[i]; o.longestPause >= silenceMax || c.route == viaHAProxy && o.longestPause > pauseMax {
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
