// Package simnode runs whole nodes, with server.Open, in one bubble of testing/synctest. The
// clock is simulated, the network is that of package simnet, and the disks are real directories.
//
//	simnode.Run(t, func(w *simnode.World) {
//		nodes := w.StartGroup(3, "--maxmemory", "10mb")
//		nodes[0].Must("SET", "k", "v")
//		nodes[0].Kill()
//		w.Advance(time.Minute) // takes no real time
//		nodes[1].Must("GET", "k")
//	})
//
// A goroutine cannot be killed. So a killed node loses its sockets, its directory is copied while
// all goroutines wait, and the next process starts on the copy. The old one is closed on its own
// files, where nobody sees it. Each process therefore has another value of dir.
//
// The clock stands still while a goroutine waits for a sync.Mutex. If its holder waits for the
// network or a timer, the bubble hangs, and the test panics with the stacks of those goroutines.
package simnode

import (
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redoubt-db/redoubt/replica/disk"
	"github.com/redoubt-db/redoubt/test/lib/simnet"
)

const (
	// Port is the client port of all nodes.
	Port = "6379"
	// ClientIP is that of the clients' machine. All addresses are reserved for documentation.
	ClientIP = "192.0.2.250"

	defaultLatency = 200 * time.Microsecond
	failureLines   = 60      // of the nodes' logs, which a failed test prints
	memoryDiskMin  = 1 << 30 // free bytes
	closeMax       = 30 * time.Second
	stallInterval  = 2 * time.Second
)

// World has the machines of one test.
type World struct {
	T       *testing.T // of the bubble
	Network *simnet.Network
	Clients *simnet.Process
	// ClientTLS makes Node.Connect use TLS. It may be nil.
	ClientTLS *tls.Config
	// LogLines is how many of the last lines of the nodes' logs a failed test prints.
	LogLines int

	root      string
	start     time.Time
	quiescent chan struct{} // a lock, since only one goroutine may call synctest.Wait
	running   sync.WaitGroup

	mu       sync.Mutex
	nodes    []*Node
	dirCount int
	log      []string
}

// Run calls test in a new bubble, and then kills all nodes.
func Run(t *testing.T, test func(*World)) {
	t.Helper()
	var seconds atomic.Int64
	ended := make(chan struct{})
	defer close(ended)
	go watchClock(&seconds, ended)
	defer func() {
		// Parts of a node that has failed rely on the exit of its process.
		if r := recover(); r != nil && !strings.Contains(fmt.Sprint(r), "blocked goroutines remain") {
			panic(r)
		}
		if t.Failed() {
			t.FailNow()
		}
	}()
	root := tempDir(t)
	defer os.RemoveAll(root)
	synctest.Test(t, func(t *testing.T) {
		w := &World{T: t, Network: simnet.New(defaultLatency), LogLines: failureLines, root: root, start: time.Now(),
			quiescent: make(chan struct{}, 1)}
		w.Clients = w.Network.NewProcess(ClientIP)
		go func() {
			for ; t.Context().Err() == nil; time.Sleep(time.Second) {
				seconds.Add(1)
			}
		}()
		defer w.close()
		test(w)
	})
}

// tempDir prefers a file system in memory, whose syncs take no time.
func tempDir(t *testing.T) string {
	parent := "/dev/shm"
	if free, err := (disk.OS{}).FreeBytes(parent); err != nil || free < memoryDiskMin {
		parent = ""
	}
	dir, err := os.MkdirTemp(parent, "redoubt-simulation-")
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// watchClock panics if the simulated clock stands still, and no goroutine can move it.
func watchClock(seconds *atomic.Int64, ended <-chan struct{}) {
	last, stalls := int64(-1), 0
	for {
		select {
		case <-time.After(stallInterval):
		case <-ended:
			return
		}
		now := seconds.Load()
		if now != last {
			last, stalls = now, 0
			continue
		}
		waiters := lockWaiters()
		if waiters == "" {
			stalls = 0
			continue
		}
		stalls++
		if stalls == 2 {
			panic("simnode: the clock stands still, because these goroutines wait for a lock:\n\n" + waiters)
		}
	}
}

// lockWaiters returns the stacks of the goroutines in bubbles that wait for a lock, or "" if any
// goroutine there is at work.
func lockWaiters() (stacks string) {
	buf := make([]byte, 64<<20)
	for stack := range strings.SplitSeq(string(buf[:runtime.Stack(buf, true)]), "\n\n") {
		switch state, _, _ := strings.Cut(stack, "\n"); {
		case !strings.Contains(state, "synctest bubble"), strings.Contains(state, "(durable)"):
		case strings.Contains(state, "Mutex"):
			stacks += stack + "\n\n"
		default:
			return ""
		}
	}
	return stacks
}

func (w *World) close() {
	if w.T.Failed() {
		lines := w.Log()
		w.T.Logf("the end of the nodes' logs:\n%s", strings.Join(lines[max(0, len(lines)-w.LogLines):], "\n"))
	}
	w.Clients.Kill()
	for _, n := range w.Nodes() {
		n.Kill()
	}
	closed := make(chan struct{})
	go func() {
		w.running.Wait()
		close(closed)
	}()
	select {
	case <-closed:
	case <-time.After(closeMax): // the clock stops with the test, and so does what is left
	}
}

// Now returns the simulated time since the start.
func (w *World) Now() time.Duration { return time.Since(w.start) }

// Advance lets simulated time pass.
func (w *World) Advance(d time.Duration) { time.Sleep(d) }

// Logf adds a line to the common log of the nodes.
func (w *World) Logf(format string, args ...any) {
	line := fmt.Sprintf("%9.3f  %s", w.Now().Seconds(), fmt.Sprintf(format, args...))
	w.mu.Lock()
	defer w.mu.Unlock()
	w.log = append(w.log, line)
}

// Log returns the lines that the nodes have logged. The caller must not change them.
func (w *World) Log() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.log
}

// Nodes returns all nodes, in the order of their creation.
func (w *World) Nodes() []*Node {
	w.mu.Lock()
	defer w.mu.Unlock()
	return append([]*Node(nil), w.nodes...)
}

// NewDir returns an empty directory, which lasts until the end of the test.
func (w *World) NewDir() string {
	w.mu.Lock()
	w.dirCount++
	dir := filepath.Join(w.root, fmt.Sprint(w.dirCount))
	w.mu.Unlock()
	w.check(os.Mkdir(dir, 0o700))
	return dir
}

// check is for errors of the real disk.
func (w *World) check(err error) {
	if err != nil {
		panic(err)
	}
}

// whileQuiescent calls f when all other goroutines of the bubble wait. No simulated time passes.
func (w *World) whileQuiescent(f func()) {
	w.quiescent <- struct{}{}
	defer func() { <-w.quiescent }()
	synctest.Wait()
	f()
}

// IP returns the address of a machine, from 1 on.
func IP(machine int) string { return fmt.Sprint("192.0.2.", machine) }

// StartGroup starts a new group, with further arguments for each node. It returns when all nodes
// are voters.
func (w *World) StartGroup(size int, args ...string) (nodes []*Node) {
	w.T.Helper()
	var addresses []string
	for i := range size {
		addresses = append(addresses, IP(len(w.Nodes())+1+i)+":"+Port)
	}
	if size > 1 {
		args = append([]string{"--initial-cluster", strings.Join(addresses, ",")}, args...)
	}
	for range size {
		nodes = append(nodes, w.AddNode(args...))
	}
	for _, n := range nodes {
		n.Start()
	}
	for _, n := range nodes {
		n.AwaitReady()
	}
	for _, n := range nodes {
		w.Await(time.Minute, "all nodes are voters", func() bool {
			reply, _ := n.Do("RAFT", "MEMBERS") // a password may refuse it
			return reply.Err() != nil || strings.Count(reply.String(), `"voter"`) == size
		})
	}
	return nodes
}

// AddNode returns a node on the next machine, which other machines may connect to. It is not
// started.
func (w *World) AddNode(args ...string) *Node {
	ip := IP(len(w.Nodes()) + 1)
	return w.NewNode(ip, append([]string{"--bind", ip, "--raft-bind", ip, "--protected-mode", "no"}, args...)...)
}

// Await fails the test unless a condition becomes true within some simulated time.
func (w *World) Await(limit time.Duration, what string, isTrue func() bool) {
	w.T.Helper()
	for end := time.Now().Add(limit); !isTrue(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			w.T.Fatalf("not within %v: %s", limit, what)
		}
	}
}

// Cut separates some nodes from all other nodes, until Network.Heal. Clients still reach them.
func (w *World) Cut(side ...*Node) {
	isInside := map[*Node]bool{}
	for _, n := range side {
		isInside[n] = true
	}
	for _, other := range w.Nodes() {
		for _, n := range side {
			if !isInside[other] {
				w.Network.Cut(n.IP, other.IP)
				w.Network.Cut(other.IP, n.IP)
			}
		}
	}
}
