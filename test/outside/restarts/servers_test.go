package restarts

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const sentinelConfig = `
bind %s
port %d
sentinel monitor mymaster %s %d 2
sentinel down-after-milliseconds mymaster 1000
sentinel failover-timeout mymaster 3000
`

const feedInterval = 250 * time.Millisecond

// deployment is three servers and their clients.
type deployment struct {
	t        *testing.T
	isRedis  bool
	isCache  bool   // the members read dist/cache.conf
	isShard  bool   // of a cluster, so its sentinel-port answers no queries
	options  string // further arguments of the members
	routes   []string
	machines []*machine
	clients  []*client
}

func (d *deployment) start(libraries []library) {
	d.startServers()
	for _, route := range d.routes {
		d.addClients(libraries, route, d.addresses(route))
	}
	d.startFeeding()
}

func (d *deployment) startServers() {
	for _, m := range d.machines {
		d.startServer(m, d.machines[0])
	}
	d.awaitHealthy()
}

func (d *deployment) addClients(libraries []library, route string, addresses []string) {
	for _, l := range libraries {
		for _, role := range []string{writer, subscriber, worker} {
			c := &client{library: l, role: role, route: route}
			if l.name == noTimeouts && c.hasTimeouts() || !regexp.MustCompile(*onlyClients).MatchString(c.key()) {
				continue
			}
			c.start(d.t, addresses)
			d.clients = append(d.clients, c)
		}
	}
}

// startFeeding returns when all clients are served. No more may be added then.
func (d *deployment) startFeeding() {
	for _, m := range d.machines {
		every(d.t, feedInterval, func() { d.feed(m) })
	}
	d.mustServeClients()
}

// feed offers a server a message for the subscribers, and a job for each worker. Some server that
// is up accepts them.
func (d *deployment) feed(m *machine) {
	conn, err := wire.Dial(m.address(m.port), time.Second)
	if err != nil {
		return
	}
	defer conn.Close()
	conn.Deadline(time.Now().Add(time.Second))
	commands := [][]string{{"PUBLISH", "news", "x"}}
	for _, c := range d.clients {
		if c.role == worker {
			commands = append(commands, []string{"RPUSH", c.key(), "job"})
		}
	}
	for _, args := range commands {
		conn.Append(args...)
	}
	err = conn.Flush()
	for i := 0; i < len(commands) && err == nil; i++ {
		_, err = conn.Read()
	}
}

// every calls f in a goroutine until the end of the test.
func every(t *testing.T, interval time.Duration, f func()) {
	var done sync.WaitGroup
	t.Cleanup(done.Wait)
	done.Go(func() {
		for tick := time.Tick(interval); t.Context().Err() == nil; <-tick {
			f()
		}
	})
}

func (d *deployment) addresses(route string) (list []string) {
	switch route {
	case viaHAProxy:
		return []string{d.startHAProxy()}
	case viaNginx:
		return []string{d.startNginx()}
	case viaService:
		return []string{d.startService()}
	}
	for _, m := range d.machines {
		if route == viaSentinel {
			list = append(list, m.address(m.sentinelPort))
		} else {
			list = append(list, m.address(m.port))
		}
	}
	return list
}

func (d *deployment) startServer(m, leader *machine) {
	settings := " --shutdown-delay 2 --no-leader-timeout 2000"
	if d.isCache {
		file, err := filepath.Abs("../../../dist/cache.conf")
		check(d.t, err)
		settings = " --include " + file
		if len(d.routes) > 0 {
			settings += " --evict-databases 1" // after a freeze or a cut, a cache would evict the lists of the clients that have left
		}
	}
	command := process.Command(*program) + settings + " " + d.options + m.options +
		fmt.Sprintf(" --raft-bind %s --sentinel-port %d --metrics-port %d", m.host, m.sentinelPort, m.metricsPort)
	join := " --join " + leader.address(leader.memberPort())
	if d.isRedis {
		command, join = process.Redis+" --repl-diskless-sync-delay 0", fmt.Sprintf(" --replicaof %s %d", leader.host, leader.port)
	}
	if slices.Contains(d.routes, viaCluster) {
		command += " --cluster-enabled yes"
	}
	if m != leader {
		command += join
	}
	check(d.t, m.launch(d.t, command+" --protected-mode no --bind "+m.host).WaitReady(time.Minute))
	if d.isRedis {
		file := filepath.Join(m.dir, "sentinel.conf")
		if _, err := os.Stat(file); err != nil { // Sentinel keeps its state there
			check(d.t, os.WriteFile(file, fmt.Appendf(nil, sentinelConfig, m.host, m.sentinelPort, leader.host, leader.port), 0o600))
		}
		m.launch(d.t, "redis-server sentinel.conf --sentinel")
	}
}

// hasSentinels reports whether machine.ask gets answers at sentinel-port.
func (d *deployment) hasSentinels() bool { return !d.isShard && d.machines[0].tlsPort == 0 }

// awaitLeader returns the leader on which all machines agree, not counting one that may be nil.
func (d *deployment) awaitLeader(except *machine) (leader *machine) {
	others := slices.DeleteFunc(slices.Clone(d.machines), func(m *machine) bool { return m == except })
	process.Await(d.t, "there is a leader", func() bool {
		return slices.ContainsFunc(others, func(candidate *machine) bool {
			if leader = candidate; !d.hasSentinels() {
				return strings.Contains(leader.ask(leader.port, "INFO replication").Text, "role:master")
			}
			return !slices.ContainsFunc(others, func(m *machine) bool {
				address := m.ask(m.sentinelPort, "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster")
				return !slices.Contains(address.Texts(), strconv.Itoa(leader.port))
			})
		})
	})
	return leader
}

// awaitHealthy returns when the deployment can survive the next fault.
func (d *deployment) awaitHealthy() {
	isDown := func(r wire.Reply) bool {
		return strings.Contains(r.Fields()["flags"], ",") || r.Fields()["master-link-status"] == "err"
	}
	for _, m := range d.machines {
		for _, kind := range []string{"REPLICAS", "SENTINELS"} {
			process.Await(d.t, "two "+kind+" are up", func() bool {
				return !d.hasSentinels() || len(slices.DeleteFunc(m.ask(m.sentinelPort, "SENTINEL "+kind+" mymaster").Elems, isDown)) == 2
			})
		}
	}
	process.Await(d.t, "the leader has two followers", func() bool {
		m := d.awaitLeader(nil)
		return strings.Count(m.ask(m.port, "INFO replication").Text, "state=online") == 2 &&
			(d.isRedis || strings.Count(m.ask(m.port, "RAFT MEMBERS").String(), "voter") == 3)
	})
}

// awaitClients waits until each client is served, and names those that are not within the timeout.
func (d *deployment) awaitClients(timeout time.Duration) error {
	since := time.Now()
	return process.Until(timeout, func() (err error) {
		for _, c := range d.clients {
			if last := c.history(); !c.isServed(since) {
				err = errors.Join(err, fmt.Errorf("%s does not work: %v", c.key(), last[max(0, len(last)-1):]))
			}
		}
		return err
	})
}

func (d *deployment) mustServeClients() { check(d.t, d.awaitClients(time.Minute)) }
