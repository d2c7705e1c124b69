package restarts

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// machine is where one server runs, and its Sentinel if it needs one.
type machine struct {
	host, dir                       string
	namespace                       string // "" on the loopback interface
	port, sentinelPort, metricsPort int
	processes                       []*process.Server
	bridge                          string
	options                         string      // further arguments of its member
	tlsPort                         int         // 0 unless members use TLS
	isOff                           atomic.Bool // it has no power
}

func loopbackMachines(t *testing.T) (list []*machine) {
	for range 3 {
		list = append(list, &machine{host: "127.0.0.1", dir: t.TempDir(), port: process.MustPort(t), sentinelPort: process.MustPort(t),
			metricsPort: process.MustPort(t)})
	}
	return list
}

// separateMachines returns machines with network namespaces of their own, on a bridge. Their
// addresses are in the range that is reserved for benchmarks.
func separateMachines(t *testing.T) []*machine {
	if os.Geteuid() != 0 {
		need.Missing(t, "network namespaces need root")
	}
	list := loopbackMachines(t)
	port := list[0].port // no other test has it
	bridge, subnet := fmt.Sprint("rs", port), fmt.Sprintf("198.%d.%d", 18+port/256%2, port%256)
	ip(t, "link add %s up address 02:00:00:00:00:fe type bridge", bridge)
	t.Cleanup(func() { ip(t, "link del %s", bridge) })
	ip(t, "addr add %s.254/24 dev %s", subnet, bridge)
	for i, m := range list {
		m.host, m.namespace, m.bridge = fmt.Sprintf("%s.%d", subnet, i+1), fmt.Sprintf("%s-%d", bridge, i), bridge
		m.createNetwork(t)
		t.Cleanup(func() { m.deleteNetwork(t) })
	}
	return list
}

func (m *machine) createNetwork(t *testing.T) {
	ip(t, "netns add %s", m.namespace)
	ip(t, "link add %s up master %s type veth peer name eth0 address 02:00:00:00:00:0%s netns %[1]s", m.namespace, m.bridge,
		m.host[len(m.host)-1:])
	ip(t, "-n %s addr add %s/24 dev eth0", m.namespace, m.host)
	ip(t, "-n %s link set eth0 up", m.namespace)
	ip(t, "-n %s link set lo up", m.namespace)
}

func (m *machine) deleteNetwork(t *testing.T) {
	ip(t, "link del %s", m.namespace)
	ip(t, "netns del %s", m.namespace)
}

// hostAt returns another address in the machine's subnet. The test itself has number 254.
func (m *machine) hostAt(number int) string {
	return fmt.Sprint(m.host[:strings.LastIndex(m.host, ".")+1], number)
}

func (m *machine) nft(t *testing.T, rules string) {
	run(t, "nsenter", "--net=/run/netns/"+m.namespace, need.Program(t, "nft"), rules)
}

// powerOff ends the processes, and lets no packet tell of it. Their files keep what they wrote.
func (m *machine) powerOff(t *testing.T) {
	m.isOff.Store(true)
	m.nft(t, "table ip off { chain i { type filter hook input priority 0; policy drop; }; "+
		"chain o { type filter hook output priority 0; policy drop; }; }")
	m.kill()
}

// powerOn gives the machine a kernel that knows none of the former connections.
func (m *machine) powerOn(t *testing.T) {
	m.deleteNetwork(t)
	m.createNetwork(t)
	m.isOff.Store(false)
}

func (m *machine) signal(t *testing.T, s syscall.Signal) {
	for _, p := range m.processes {
		check(t, syscall.Kill(p.Pid, s))
	}
}

// changeBlackholes adds or deletes the routes that separate m from the other machines.
func (m *machine) changeBlackholes(t *testing.T, verb string, all []*machine) {
	for _, other := range all {
		if other != m {
			ip(t, "-n %s route %s blackhole %s", m.namespace, verb, other.host)
			ip(t, "-n %s route %s blackhole %s", other.namespace, verb, m.host)
		}
	}
}

func (m *machine) address(port int) string { return net.JoinHostPort(m.host, strconv.Itoa(port)) }

// memberPort returns the client port that other members use.
func (m *machine) memberPort() int { return cmp.Or(m.tlsPort, m.port) }

// launch starts a command line, in which {port} and {dir} are replaced.
func (m *machine) launch(t *testing.T, command string) *process.Server {
	if m.namespace != "" {
		command = "nsenter --net=/run/netns/" + m.namespace + " " + command
	}
	p, err := process.Launch(command, m.port, m.dir)
	check(t, err)
	t.Cleanup(p.Kill)
	m.processes = append(m.processes, p)
	return p
}

func (m *machine) terminate(t *testing.T) {
	for _, p := range m.processes {
		check(t, p.Stop(time.Minute))
	}
	m.processes = nil
}

func (m *machine) kill() {
	for _, p := range m.processes {
		p.Kill()
	}
	m.processes = nil
}

// ask returns the reply to a command line, or an empty one.
func (m *machine) ask(port int, line string) wire.Reply {
	c, err := wire.Dial(m.address(port), time.Minute)
	if err != nil {
		return wire.Reply{}
	}
	defer c.Close()
	c.Deadline(time.Now().Add(time.Minute))
	reply, _ := c.Do(strings.Fields(line)...)
	return reply
}

func ip(t *testing.T, format string, args ...any) {
	t.Helper()
	run(t, "ip", strings.Fields(fmt.Sprintf(format, args...))...)
}

func run(t *testing.T, program string, args ...string) {
	t.Helper()
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %v: %v\n%s", program, args, err, out)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
