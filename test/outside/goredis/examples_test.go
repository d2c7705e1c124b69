package goredis

import (
	"bytes"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

const (
	examplesDir  = "../../../examples"
	timeoutReply = "-TIMEOUT outcome unknown\r\n"
)

// TestExamples runs the clients of docs/tutorial.md against three nodes. Each client has a counter
// of its own, so request n must see the value n, whatever has failed in between.
func TestExamples(t *testing.T) {
	t.Parallel()
	programs := map[string][]string{
		"python": {need.Python(t, "redis"), examplesDir + "/python/counter.py"},
		"node":   nodeProgram(t, examplesDir+"/node", "counter.js"),
		"go":     goExample(t),
	}
	nodes, addrs := startVoters(t, "--write-timeout", "2000")

	// The first request of each client meets every kind of unknown outcome before it reaches a
	// node.
	proxies := []string{
		faultyProxy(t, addrs[0], fault{reply: timeoutReply}),
		faultyProxy(t, addrs[0], fault{forward: true, reply: timeoutReply}),
		faultyProxy(t, addrs[0], fault{forward: true}),
		faultyProxy(t, addrs[0], fault{forward: true, reply: "-APPLIED reply lost in snapshot transfer\r\n"}),
		faultyProxy(t, addrs[0], fault{reply: "-LOADING Redis is loading the dataset in memory\r\n"}),
	}
	var clients []*example
	for key, program := range programs {
		clients = append(clients, startExample(t, key, slices.Concat(program, []string{key}, proxies, addrs)))
	}
	awaitRequests(t, clients)
	for _, proxy := range proxies {
		awaitFailure(t, clients, regexp.QuoteMeta(proxy)+": ")
	}

	leader := leaderOf(t, addrs)
	nodes[leader].Kill()
	awaitRequests(t, clients)

	// Without a quorum the last node answers TIMEOUT or NOQUORUM, and the clients keep trying.
	survivors := slices.DeleteFunc(addrs, func(addr string) bool { return addr == leader })
	nodes[survivors[1]].Kill()
	awaitFailure(t, clients, regexp.QuoteMeta(survivors[0])+": (TIMEOUT|NOQUORUM)")
	nodes[leader].MustStart(t)
	awaitRequests(t, clients)

	for _, c := range clients {
		for i, line := range c.stdout.lines() {
			if want := fmt.Sprintf("request %d: %s = %d", i+1, c.key, i+1); line != want {
				t.Fatalf("the client printed %q, want %q; its errors:\n%s", line, want, &c.stderr)
			}
		}
	}
}

func goExample(t *testing.T) []string {
	program := filepath.Join(t.TempDir(), "counter")
	runIn(t, examplesDir+"/go", "go", "vet", ".")
	runIn(t, examplesDir+"/go", "go", "build", "-o", program, ".")
	return []string{program}
}

// nodeProgram installs a script's packages, and returns its command line.
func nodeProgram(t *testing.T, source, script string) []string {
	need.Program(t, "npm")
	dir := t.TempDir()
	runIn(t, source, "cp", "package.json", "package-lock.json", script, dir)
	runIn(t, dir, "npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline")
	return []string{"node", filepath.Join(dir, script)}
}

func runIn(t *testing.T, dir string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

func leaderOf(t *testing.T, addrs []string) (leader string) {
	t.Helper()
	process.Eventually(t, func() error {
		for _, addr := range addrs {
			c := redis.NewClient(&redis.Options{Addr: addr})
			info := c.Info(t.Context(), "replication").Val()
			c.Close()
			if strings.Contains(info, "role:master") {
				leader = addr
				return nil
			}
		}
		return fmt.Errorf("none of %v is the leader", addrs)
	})
	return leader
}

// example is a running client.
type example struct {
	key            string
	stdout, stderr output
}

func startExample(t *testing.T, key string, args []string) *example {
	t.Helper()
	e := &example{key: key}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdout, cmd.Stderr = &e.stdout, &e.stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	return e
}

// awaitRequests waits until each client has completed three more requests.
func awaitRequests(t *testing.T, clients []*example) {
	t.Helper()
	for _, c := range clients {
		want := len(c.stdout.lines()) + 3
		process.Eventually(t, func() error {
			if got := len(c.stdout.lines()); got < want {
				return fmt.Errorf("%s: %d requests completed, want %d; its errors:\n%s", c.key, got, want, &c.stderr)
			}
			return nil
		})
	}
}

// awaitFailure waits until each client has reported an error that matches the pattern.
func awaitFailure(t *testing.T, clients []*example, pattern string) {
	t.Helper()
	re := regexp.MustCompile(pattern)
	for _, c := range clients {
		process.Eventually(t, func() error {
			if !re.MatchString(c.stderr.String()) {
				return fmt.Errorf("%s: no error matches %s:\n%s", c.key, pattern, &c.stderr)
			}
			return nil
		})
	}
}

// output collects what a process prints, and may be read while the process runs.
type output struct {
	mu   sync.Mutex
	text strings.Builder
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// lines returns the complete lines.
func (o *output) lines() []string {
	lines := strings.Split(o.String(), "\n")
	return lines[:len(lines)-1]
}

// fault is what a proxy does with an EVAL before it closes the connection.
type fault struct {
	forward bool   // the node gets the command and answers it
	reply   string // what the client gets in place of that answer
}

// faultyProxy returns the address of a proxy that passes everything but EVAL to a node.
func faultyProxy(t *testing.T, node string, f fault) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go f.serve(client, node)
		}
	}()
	return l.Addr().String()
}

func (f fault) serve(client net.Conn, addr string) {
	defer client.Close()
	node, err := net.Dial("tcp", addr)
	if err != nil {
		return
	}
	defer node.Close()
	var sawEval atomic.Bool
	go func() {
		defer node.Close()
		relay(node, client, func(request []byte) bool {
			if bytes.Contains(request, []byte("\r\nEVAL\r\n")) {
				sawEval.Store(true)
				return f.forward
			}
			return true
		})
	}()
	relay(client, node, func([]byte) bool { return !sawEval.Load() })
	if sawEval.Load() {
		client.Write([]byte(f.reply))
	}
}

// relay copies from src to dst until one of them fails, or pass rejects what was read.
func relay(dst, src net.Conn, pass func([]byte) bool) {
	buf := make([]byte, 64<<10)
	for {
		n, err := src.Read(buf)
		if err != nil || !pass(buf[:n]) {
			return
		}
		if _, err := dst.Write(buf[:n]); err != nil {
			return
		}
	}
}
