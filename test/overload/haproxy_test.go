package overload

import (
	"encoding/csv"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// balancer is HAProxy with dist/haproxy.cfg, on the clients' CPUs.
type balancer struct {
	statsAddress string
	// addresses lead to one member each, because only the writes at one member have an order.
	addresses map[*cluster.Node]string
}

func startBalancer(t *testing.T, g *group, members map[*cluster.Node]string) *balancer {
	example, err := os.ReadFile("../../dist/haproxy.cfg")
	must(t, err)
	statsPort, dir := process.MustPort(t), t.TempDir()
	b := &balancer{statsAddress: fmt.Sprint("127.0.0.1:", statsPort), addresses: map[*cluster.Node]string{}}
	changes, binds := []string{"6389", strconv.Itoa(process.MustPort(t))}, "force-persist if TRUE"
	for i, n := range g.Nodes {
		old, port := fmt.Sprintf("10.0.0.%d:6379", i+1), process.MustPort(t)
		changes = append(changes, old+" port 9121", fmt.Sprint(members[n], " port ", g.probePorts[n]), old, members[n])
		b.addresses[n] = fmt.Sprint("127.0.0.1:", port)
		binds += fmt.Sprintf("\n    bind %s\n    use-server n%d if { dst_port %d }", b.addresses[n], i+1, port)
	}
	config := fmt.Sprintf("global\n    maxconn %d\n    stats socket %s\n", connectionsMax+1000, b.statsAddress) +
		strings.NewReplacer(append(changes, "bind 127.0.0.1:6380", binds)...).Replace(string(example))
	if strings.Contains(config, "10.0.0.") {
		t.Fatalf("an address of the example was not replaced:\n%s", config)
	}
	must(t, os.WriteFile(filepath.Join(dir, "haproxy.cfg"), []byte(config), 0o600))
	proxy, err := process.Launch(need.Program(t, "haproxy")+" -db -f haproxy.cfg", statsPort, dir)
	must(t, err)
	t.Cleanup(proxy.Kill)
	process.Await(t, "HAProxy uses all members", func() bool {
		statuses, _ := b.stat("redoubt", "check_status")
		return len(statuses) == len(g.Nodes) && !slices.ContainsFunc(statuses, func(s string) bool { return s != "L7OK" })
	})
	return b
}

// stat returns a column of HAProxy's statistics, for the servers of a section.
func (b *balancer) stat(section, column string) (values []string, err error) {
	c, err := net.Dial("tcp", b.statsAddress)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	fmt.Fprintf(c, "show stat %s 4 -1\n", section)
	rows, err := csv.NewReader(c).ReadAll()
	for i := 1; i < len(rows); i++ {
		values = append(values, rows[i][slices.Index(rows[0], column)])
	}
	return values, err
}

// checkAlarms fails if HAProxy has disconnected the clients of a member that has run all the time.
// It must have done so for one that is stopped, which shows that an alarm would be noticed.
func (g *group) checkAlarms(t *testing.T, s scenario) {
	if g.balancer == nil {
		return
	}
	alarms, err := g.balancer.stat("redoubt", "chkdown")
	must(t, err)
	silences, err := g.balancer.stat("redoubt-alive", "chkdown")
	must(t, err)
	t.Logf("HAProxy has found the members silent %v times, and has disconnected their clients %v times", silences, alarms)
	for i, n := range g.Nodes {
		if n != g.impaired && alarms[i] != "0" {
			t.Errorf("HAProxy has taken %s for dead %s times", n.Name, alarms[i])
		} else if n == g.impaired && s.followerShare == 0 && alarms[i] == "0" {
			t.Errorf("HAProxy has not noticed that %s is stopped", n.Name)
		}
	}
}
