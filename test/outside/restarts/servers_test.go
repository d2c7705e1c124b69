package restarts

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/need"
	"github.com/redoubt-db/redoubt/test/process"
	"github.com/redoubt-db/redoubt/test/wire"
)

const haproxyCheckForRedis = `option tcp-check
    tcp-check send "INFO replication\r\n"
    tcp-check expect string role:master`

const sentinelConfig = `
bind %s
port %d
sentinel monitor mymaster %s %d 2
sentinel down-after-milliseconds mymaster 1000
sentinel failover-timeout mymaster 3000
`

// deployment is three servers and their clients.
type deployment struct {
	t        *testing.T
	isRedis  bool
	isCache  bool // the members read dist/cache.conf
	routes   []string
	machines []*machine
	clients  []*client
}

func (d *deployment) start(libraries []library) {
	for _, m := range d.machines {
		d.startServer(m, d.machines[0])
	}
	d.awaitHealthy()
	for _, route := range d.routes {
		addresses := d.addresses(route)
		for _, l := range libraries {
			c := &client{library: l, route: route}
			c.start(d.t, addresses)
			d.clients = append(d.clients, c)
		}
	}
	d.mustServeClients()
}

func (d *deployment) addresses(route string) (list []string) {
	if route == viaHAProxy {
		return []string{d.startHAProxy()}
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
	}
	command := process.Command(*program) + settings +
		fmt.Sprintf(" --raft-bind %s --sentinel-port %d --metrics-port %d", m.host, m.sentinelPort, m.metricsPort)
	join := " --join " + leader.address(leader.port)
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

func (d *deployment) startHAProxy() (address string) {
	proxy := &machine{host: "127.0.0.1", port: process.MustPort(d.t), dir: d.t.TempDir()}
	example, err := os.ReadFile("../../../dist/haproxy.cfg")
	check(d.t, err)
	changes := []string{"127.0.0.1:6380", proxy.address(proxy.port)}
	if d.isRedis { // only its master accepts writes, so clients must be disconnected when that changes
		changes = append(changes, "option httpchk GET /readyz", haproxyCheckForRedis, "fall 3", "fall 1 on-marked-down shutdown-sessions",
			" send-proxy-v2\n", "\n")
	}
	for i, m := range d.machines {
		server := m.address(m.port)
		if !d.isRedis {
			server += fmt.Sprint(" port ", m.metricsPort)
		}
		changes = append(changes, fmt.Sprintf("10.0.0.%d:6379 port 9121", i+1), server)
	}
	config := strings.NewReplacer(changes...).Replace(string(example))
	if strings.Contains(config, "10.0.0.") {
		d.t.Fatalf("an address of the example was not replaced:\n%s", config)
	}
	check(d.t, os.WriteFile(filepath.Join(proxy.dir, "haproxy.cfg"), []byte(config), 0o600))
	proxy.launch(d.t, need.Program(d.t, "haproxy")+" -db -n 200 -f haproxy.cfg")
	process.Await(d.t, "HAProxy serves", func() bool { return proxy.ask(proxy.port, "SET probe 1").Text == "OK" })
	return proxy.address(proxy.port)
}

// awaitLeader returns the leader on which all machines agree, not counting one that may be nil.
func (d *deployment) awaitLeader(except *machine) (leader *machine) {
	others := slices.DeleteFunc(slices.Clone(d.machines), func(m *machine) bool { return m == except })
	process.Await(d.t, "there is a leader", func() bool {
		return slices.ContainsFunc(others, func(candidate *machine) bool {
			leader = candidate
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
				return len(slices.DeleteFunc(m.ask(m.sentinelPort, "SENTINEL "+kind+" mymaster").Elems, isDown)) == 2
			})
		}
	}
	process.Await(d.t, "the leader has two followers", func() bool {
		m := d.awaitLeader(nil)
		return strings.Count(m.ask(m.port, "INFO replication").Text, "state=online") == 2 &&
			(d.isRedis || strings.Count(m.ask(m.port, "RAFT MEMBERS").String(), "voter") == 3)
	})
}

// awaitClients waits until each client has had a series of successful writes, and returns those
// that have not within the timeout.
func (d *deployment) awaitClients(timeout time.Duration) error {
	const series = 50
	since := time.Now()
	return process.Until(timeout, func() error {
		for _, c := range d.clients {
			last := c.history()
			last = last[max(0, len(last)-series):]
			if len(last) < series || slices.ContainsFunc(last, func(w write) bool { return w.result != "ok" || w.endedAt.Before(since) }) {
				return fmt.Errorf("%s does not work: %v", c.key(), last[max(0, len(last)-1):])
			}
		}
		return nil
	})
}

func (d *deployment) mustServeClients() { check(d.t, d.awaitClients(time.Minute)) }
