package restarts

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

var (
	rounds        = flag.Int("rounds", 0, "how often TestCampaign repeats each fault")
	only          = flag.String("only", "", "a regexp for local, cache, balancers, group, cluster, redis, shard, source or bucket")
	onlyFaults    = flag.String("faults", "", "a regular expression for the faults of TestCampaign, such as frozen")
	onlyClients   = flag.String("clients", "", "a regular expression for the clients, such as ioredis/nginx/worker")
	writeInterval = flag.Duration("interval", 10*time.Millisecond, "the pause between two writes of a client")
	program       = flag.String("program", "", "absolute path of the server; by default it is built")
	python        = flag.String("python", "", "a Python with another version of redis-py than the system's")
)

// faultDuration is how long a machine is cut off, and how long a killed one may stay down.
const faultDuration = 8 * time.Second

// downtimeMin is how long a server stays away: long enough for the others to react to that.
const downtimeMin = 3 * time.Second

func TestMain(m *testing.M) {
	logging.Disable()
	if flag.Parse(); *program != "" {
		os.Exit(m.Run())
	}
	os.Exit(process.BuildAndRun(m, program))
}

// TestLeaderRestart is the short form. An overloaded machine may cause an election or a client's
// timeout at any moment, so one of three restarts has to go unnoticed. No write may ever be lost.
func TestLeaderRestart(t *testing.T) {
	d := &deployment{t: t, isCache: true, routes: []string{viaHAProxy, viaSentinel}, machines: loopbackMachines(t)}
	d.start(installLibraries(t))
	for attempt := 1; ; attempt++ {
		noticed := d.measure("hand-over, and restart of the leader", 1, func() {
			d.handOver()
			d.restart(d.awaitLeader(nil))
		})
		if len(noticed) == 0 {
			break
		}
		if attempt == 3 {
			t.Fatalf("errors or doubled writes: %v", noticed)
		}
	}
	d.measure("leader killed", 1, func() {
		leader := d.awaitLeader(nil)
		leader.kill()
		d.mustServeClients()
		d.bringBack(leader)
	})
}

func TestCampaign(t *testing.T) {
	if *rounds == 0 {
		t.Skip("it takes minutes and needs root: make restarts")
	}
	libraries := installLibraries(t)
	routes := map[string][]string{"balancers": {viaNginx, viaService}, "cluster": {viaCluster}}
	for _, name := range []string{"cache", "balancers", "group", "cluster", "redis"} {
		if !regexp.MustCompile(*only).MatchString(name) {
			continue
		}
		t.Run(name, func(t *testing.T) {
			d := &deployment{t: t, isRedis: name == "redis", isCache: name == "cache" || name == "balancers", routes: routes[name],
				machines: separateMachines(t)}
			if d.routes == nil {
				d.routes = []string{viaHAProxy, viaSentinel}
			}
			d.start(libraries)
			d.runCampaign()
		})
	}
}

func (d *deployment) runCampaign() {
	isChosen := regexp.MustCompile(*onlyFaults).MatchString
	measure := func(title string, times int, fault func()) []string {
		if !isChosen(title) {
			return nil
		}
		return d.measure(title, times, fault)
	}
	if noticed := measure("rolling restart", *rounds, d.restartAll); len(noticed) > 0 && !d.isRedis {
		d.t.Errorf("errors or doubled writes in rolling restarts: %v", noticed)
	}
	if !d.isRedis {
		if noticed := measure("hand-over", 3**rounds, d.handOver); len(noticed) > 0 {
			d.t.Errorf("errors or doubled writes in hand-overs: %v", noticed)
		}
	}
	measure("leader killed", *rounds, d.killLeader)
	measure("leader cut off", *rounds, d.cutOffLeader)
	for _, f := range silentFaults {
		for range *rounds {
			if !isChosen(f.title()) {
				continue
			}
			if overdue := d.measureSilentFault(f); len(overdue) > 0 && !d.isRedis {
				d.t.Errorf("%s: these were not served again in time: %v", f.title(), overdue)
			}
		}
	}
}

func (d *deployment) restartAll() {
	for _, m := range d.machines {
		d.restart(m)
	}
}

// restart is a planned restart. A master of Redis first stops its writes and has itself replaced.
func (d *deployment) restart(m *machine) {
	if d.isRedis && m == d.awaitLeader(nil) {
		other := d.machines[(slices.Index(d.machines, m)+1)%len(d.machines)]
		m.ask(m.port, "CLIENT PAUSE 60000 WRITE")
		process.Await(d.t, "the failover starts", func() bool {
			return other.ask(other.sentinelPort, "SENTINEL FAILOVER mymaster").Text == "OK"
		})
		d.awaitLeader(m)
	}
	m.terminate(d.t)
	d.bringBack(m)
}

func (d *deployment) handOver() {
	m := d.machines[0]
	process.Await(d.t, "the leader hands over", func() bool { return m.ask(m.port, "RAFT TRANSFER").Text == "OK" })
	d.settle()
}

func (d *deployment) killLeader() {
	leader := d.awaitLeader(nil)
	leader.kill()
	d.bringBack(leader)
}

// cutOffLeader separates the leader from the other machines. Clients still reach all of them.
func (d *deployment) cutOffLeader() {
	leader, healed := d.awaitLeader(nil), time.NewTimer(faultDuration)
	leader.changeBlackholes(d.t, "add", d.machines)
	d.awaitLeader(leader)
	<-healed.C
	leader.changeBlackholes(d.t, "del", d.machines)
	d.settle()
}

// bringBack starts a server again, once the clients have had time to continue without it.
func (d *deployment) bringBack(m *machine) {
	away := time.NewTimer(downtimeMin)
	_ = d.awaitClients(faultDuration) // a client that waits for this server shows a long pause
	<-away.C
	d.startServer(m, d.awaitLeader(m))
	d.settle()
}

func (d *deployment) settle() {
	d.awaitHealthy()
	if err := d.awaitClients(faultDuration); err != nil {
		d.t.Log(err)
	}
}

// measure repeats a fault and prints the outcome. It returns the writers with a doubled write, or
// with an error although they send commands again.
func (d *deployment) measure(title string, times int, fault func()) (noticed []string) {
	from := time.Now()
	for range times {
		fault()
	}
	for i, o := range d.report(fmt.Sprintf("%s, %d times", title, times), from) {
		if c := d.clients[i]; c.role == writer && (o.doubled > 0 || o.errors > 0 && slices.Contains(c.resendsVia, c.route)) {
			noticed = append(noticed, c.key())
		}
	}
	return noticed
}

// report prints and returns what each client has noticed since from. No write may be lost.
func (d *deployment) report(title string, from time.Time) (outcomes []outcome) {
	to, leader := time.Now(), d.awaitLeader(nil)
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "client\toperations\terrors\tdoubled\tlost\tlongest pause\tfirst error")
	pauses := map[string][]time.Duration{}
	for _, c := range d.clients {
		var stored wire.Reply
		process.Await(d.t, "the list is read", func() bool {
			stored = leader.ask(leader.port, "LRANGE "+c.key()+" 0 -1")
			return stored.Kind == '*'
		})
		o := outcomeOf(c.history(), from, to, stored.Texts())
		if c.role != writer {
			o.lost = 0 // only a writer has a list to compare with
		}
		fmt.Fprintf(table, "%s\t%d\t%d\t%d\t%d\t%.2f s\t%.70s\n", c.key(), o.writes, o.errors, o.doubled, o.lost, o.longestPause.Seconds(),
			o.firstError)
		if o.lost > 0 && !d.isRedis {
			d.t.Errorf("%s: %s has lost %d acknowledged writes", title, c.key(), o.lost)
		}
		outcomes, pauses[c.route] = append(outcomes, o), append(pauses[c.route], o.longestPause)
	}
	table.Flush()
	for _, route := range slices.Sorted(maps.Keys(pauses)) {
		sorted := slices.Sorted(slices.Values(pauses[route]))
		fmt.Fprintf(&text, "%s, via %s: median pause %.2f s, worst %.2f s\n", title, route, sorted[len(sorted)/2].Seconds(),
			sorted[len(sorted)-1].Seconds())
	}
	d.t.Logf("%s:\n%s", title, &text)
	return outcomes
}
