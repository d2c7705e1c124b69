package overload

import (
	"crypto/tls"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

const fullBytes = 64 << 20 // maxmemory of a full cache

// serverPrefix starts a program on the servers' CPUs: see separateCPUs.
var serverPrefix string

// separateCPUs gives half of the CPUs to the servers, and half to the clients, as if they had
// machines of their own. Otherwise the clients' retries would take their CPU time from the servers.
func separateCPUs(t *testing.T) {
	taskset, count := need.Program(t, "taskset"), runtime.NumCPU()
	if count < 2 {
		t.Fatal("the measurement needs two CPUs")
	}
	serverPrefix = fmt.Sprintf("%s -c 0-%d", taskset, count/2-1)
	must(t, exec.Command(taskset, "-a", "-p", "-c", fmt.Sprintf("%d-%d", count/2, count-1), strconv.Itoa(os.Getpid())).Run())
	runtime.GOMAXPROCS(count - count/2)
}

// scenario is a deployment.
type scenario struct {
	name string
	kind requestKind
	// pause replaces the overload: the leader hangs for so long, under a load that the group bears.
	pause     time.Duration
	isDurable bool // without dist/cache.conf
	options   string
	isEmpty   bool // the data stay far below maxmemory
	usesTLS   bool
	// isBalanced sends the load through HAProxy, which otherwise only checks the members.
	isBalanced bool
	// followerShare is the share of the time in which one follower runs, if it is impaired.
	followerShare float64
	isImpaired    bool

	timelyShareMin float64 // of the capacity
}

// pageCount makes the pages four times as large as a full cache, or half as large.
func (s scenario) pageCount() int {
	if s.isEmpty || s.isDurable {
		return fullBytes / 2 / (*partsPerPage * partBytes)
	}
	return 4 * fullBytes / (*partsPerPage * partBytes)
}

// group is three members.
type group struct {
	*cluster.Rig
	serving    []*cluster.Node // that clients use
	impaired   *cluster.Node
	probePorts map[*cluster.Node]int
	app        *application
	balancer   *balancer // nil in the short form

	unnoticedNanos atomic.Int64 // the longest time: see timeFirstReplies
}

func startGroup(t *testing.T, s scenario) *group {
	g := &group{Rig: cluster.MustRig(t, *program), probePorts: map[*cluster.Node]int{}}
	options := "--maxmemory 64mb"
	if !s.isDurable {
		file, err := filepath.Abs("../../dist/cache.conf")
		must(t, err)
		if options = "--include " + file + " --sentinel-port 0 " + options; s.isEmpty {
			options += " --maxmemory 1gb"
		}
	}
	if !*full { // other tests may be using the machine
		options += " --heartbeat-interval 200 --election-timeout 2000"
	}
	g.Args = strings.Fields(options + " --ballast-size 0 --replace-lost-voters 0 " + s.options)
	tlsOptions, config := tlsFor(t, s)
	addresses := map[*cluster.Node]string{}
	for i := range 3 {
		n, err := g.Add()
		must(t, err)
		n.Prefix = serverPrefix
		g.probePorts[n], addresses[n] = process.MustPort(t), n.Addr()
		if n.Args = []string{"--metrics-port", strconv.Itoa(g.probePorts[n])}; s.usesTLS {
			port := strconv.Itoa(process.MustPort(t))
			n.Args, addresses[n] = append(append(n.Args, "--tls-port", port), tlsOptions...), "127.0.0.1:"+port
		}
		if i > 0 {
			n.Args = append(n.Args, "--join", g.Nodes[0].Addr())
		}
		n.MustStart(t)
	}
	must(t, g.AwaitVoters(3))
	leader, err := g.Leader()
	must(t, err)
	if *full { // on a busy machine, a member may really be silent
		if g.balancer = startBalancer(t, g, addresses); s.isBalanced {
			addresses = g.balancer.addresses
		}
	}
	var list []string
	for _, n := range g.Nodes {
		if s.isImpaired && n != leader {
			impair(t, n, s.followerShare)
			g.impaired = n
			if s.isImpaired = false; s.followerShare == 0 {
				continue // the balancer has noticed
			}
		}
		g.serving, list = append(g.serving, n), append(list, addresses[n])
	}
	g.app = newApplication(list, config, s)
	t.Cleanup(g.app.closeIdle)
	return g
}

func (g *group) addressesWithout(other *cluster.Node) (list []string) {
	for _, n := range g.serving {
		if n != other {
			list = append(list, n.Addr())
		}
	}
	return list
}

// impair lets a node run for a share of each tenth of a second.
func impair(t *testing.T, n *cluster.Node, share float64) {
	const period = 100 * time.Millisecond
	target, err := os.FindProcess(n.Srv.Pid)
	must(t, err)
	if n.Pause(); share == 0 {
		return
	}
	done := make(chan struct{})
	t.Cleanup(func() { <-done })
	go func() {
		defer close(done)
		timer := time.NewTimer(0)
		for isRunning := false; ; isRunning = !isRunning {
			select {
			case <-t.Context().Done():
				return
			case <-timer.C:
			}
			if isRunning {
				_ = target.Signal(syscall.SIGSTOP)
				timer.Reset(time.Duration((1 - share) * float64(period)))
			} else {
				_ = target.Signal(syscall.SIGCONT)
				timer.Reset(time.Duration(share * float64(period)))
			}
		}
	}()
}

func tlsFor(t *testing.T, s scenario) (options []string, client *tls.Config) {
	if !s.usesTLS {
		return nil, nil
	}
	authority := certs.NewAuthority(t)
	id := authority.Issue(t, "127.0.0.1")
	// The clients skip the check of the chain, or handshakes would use up their CPU first.
	return []string{"--tls-cert-file", id.CertFile, "--tls-key-file", id.KeyFile, "--tls-ca-cert-file", authority.File,
		"--tls-auth-clients", "no"}, &tls.Config{InsecureSkipVerify: true, ServerName: "localhost"}
}

// startPeer starts a Valkey or Redis as a cache of the same size.
func startPeer(t *testing.T, s scenario) (*process.Server, *application) {
	options, config := tlsFor(t, s)
	port := process.MustPort(t)
	clientPort := port
	if s.usesTLS {
		clientPort = process.MustPort(t)
		options = append(options, "--tls-port", strconv.Itoa(clientPort))
	}
	command := throttle(t) + " " + need.Program(t, *peer) +
		" --port {port} --dir {dir} --save '' --maxmemory 64mb --maxmemory-policy allkeys-lru"
	srv := process.MustStart(t, command, port, t.TempDir(), options...)
	app := newApplication([]string{fmt.Sprint("127.0.0.1:", clientPort)}, config, s)
	t.Cleanup(app.closeIdle)
	return srv, app
}

// throttle returns the prefix of a command that gets about 4 % of one CPU, since a busy process
// with a higher priority shares it. The clients could not overload the peer at its full speed: they
// would be overloaded first.
func throttle(t *testing.T) (prefix string) {
	taskset := need.Program(t, "taskset")
	rival := exec.CommandContext(t.Context(), taskset, "-c", "0", "sh", "-c", `while kill -0 $PPID; do :; done`)
	must(t, rival.Start())
	t.Cleanup(func() { _ = rival.Wait() })
	return taskset + " -c 0 " + need.Program(t, "nice") + " -n 14"
}

// number returns the first number in the reply to a command, after a label that may be empty.
func number(t *testing.T, n *cluster.Node, label string, command ...string) int64 {
	t.Helper()
	reply, err := n.Do(command...)
	must(t, err)
	match := regexp.MustCompile(label + `(\d+)`).FindStringSubmatch(reply.Text)
	if match == nil {
		t.Fatalf("%s: %v has no %q: %s", n.Name, command, label, reply)
	}
	value, _ := strconv.ParseInt(match[1], 10, 64)
	return value
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
