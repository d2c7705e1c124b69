package simnode

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/server"
	"github.com/redoubt-db/redoubt/test/lib/simnet"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const (
	recognitionDelay = 250 * time.Millisecond // as in the program
	readyMax         = time.Minute
	dialMax          = time.Second
	replyMax         = 30 * time.Second
)

// Node is a machine with a disk, and at most one process. One goroutine at a time may start and end
// that process, and any may connect to it.
type Node struct {
	// These may be changed while no process runs. Args are those of the program, without --dir.
	IP        string
	Args      []string
	Configure func(*server.Options) // may be nil
	Output    io.Writer             // receives a copy of the log; may be nil

	world *World

	mu         sync.Mutex
	process    *process // nil if none runs
	disk       *Disk
	boots      int
	exitReason string
}

// process is one run of the program.
type process struct {
	sockets *simnet.Process
	conf    *conf.Set
	server  *server.Server // set before ready is closed
	cancel  context.CancelFunc

	ready      chan struct{}
	terminated chan struct{} // takes SIGTERM
	ended      chan struct{} // closed when the node has its disk back
	hasExited  bool          // guarded by Node.mu
}

// NewNode returns a node with an empty disk. It is not started.
func (w *World) NewNode(ip string, args ...string) *Node {
	n := &Node{IP: ip, Args: args, world: w, disk: w.newDisk()}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nodes = append(w.nodes, n)
	return n
}

// Address returns the address of the client port.
func (n *Node) Address() string { return net.JoinHostPort(n.IP, Port) }

func (n *Node) current() *process {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.process
}

// IsRunning reports whether the node has a process.
func (n *Node) IsRunning() bool { return n.current() != nil }

// ExitReason returns the last words of a process that has failed, or "".
func (n *Node) ExitReason() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.exitReason
}

// Server returns nil unless the node runs, and server.Open has returned.
func (n *Node) Server() *server.Server {
	if p := n.current(); p != nil {
		select {
		case <-p.ready:
			return p.server
		default:
		}
	}
	return nil
}

// AwaitReady returns when server.Open has returned. Otherwise it fails the test.
func (n *Node) AwaitReady() {
	n.world.T.Helper()
	n.world.Await(readyMax, n.IP+" is ready", func() bool { return n.Server() != nil || !n.IsRunning() })
	if !n.IsRunning() {
		n.world.T.Fatalf("%s has exited: %s", n.IP, n.ExitReason())
	}
}

// Start starts the program, unless it runs. It does not wait.
func (n *Node) Start() {
	if !n.IsRunning() {
		n.start(nil)
	}
}

// ToolOptions returns what a tool such as server.Repair needs, on a node that does not run.
func (n *Node) ToolOptions() (server.Options, error) {
	set, err := n.load()
	return server.Options{Conf: set, Log: n.logger(&process{}), Host: server.Host{Network: n.world.Network.NewProcess(n.IP)}}, err
}

func (n *Node) load() (*conf.Set, error) {
	set, _, err := conf.LoadOver([]string{"--ballast-size", "0"}, append(slices.Clone(n.Args), "--dir", n.Dir()), nil)
	return set, err
}

// start gets the directives of the last process if the program restarts itself.
func (n *Node) start(last map[string][]byte) {
	set, err := n.load()
	if err == nil && last != nil {
		delete(last, "dir") // see Dir
		err = set.AdoptAfterRestart(last)
	}
	ctx, cancel := context.WithCancel(context.Background())
	p := &process{sockets: n.world.Network.NewProcess(n.IP), conf: set, cancel: cancel,
		ready: make(chan struct{}), terminated: make(chan struct{}, 1), ended: make(chan struct{})}
	n.mu.Lock()
	defer n.mu.Unlock()
	if err != nil {
		n.process, n.exitReason = nil, err.Error()
		cancel()
		return
	}
	n.process, n.exitReason = p, ""
	boot := fmt.Sprint("boot ", n.boots)
	o := server.Options{
		Conf: set, Log: n.logger(p), Version: "simulated", Recognition: recognitionDelay, Restarted: last != nil,
		Shutdown: func(string) { p.terminate() },
		Fatal: func(reason string) {
			n.exit(p, reason, false)
			runtime.Goexit()
		},
		Restart: func(reason string) {
			n.exit(p, reason, true)
			runtime.Goexit()
		},
		Host: server.Host{
			Context: ctx, Network: p.sockets, RaftFS: n.disk, PageCacheID: func(string) string { return boot },
			LeaseClock:      func() time.Duration { return time.Hour + n.world.Now() },
			StandstillClock: func() time.Duration { return n.world.Now() + p.sockets.FrozenTime() },
		},
	}
	if n.Configure != nil {
		n.Configure(&o)
	}
	n.world.running.Go(func() { n.run(p, o) })
}

// run does what the program's main function does.
func (n *Node) run(p *process, o server.Options) {
	go func() {
		select {
		case <-p.ready:
		case <-p.ended:
		case <-p.terminated:
			n.exit(p, "", false)
		}
	}()
	srv, err := server.Open(o)
	if err != nil {
		n.exit(p, err.Error(), false)
		return
	}
	p.server = srv
	close(p.ready)
	o.Log.Info("Ready to accept connections")
	select {
	case <-p.terminated:
	case <-p.ended:
		_ = p.conf.Adopt([][2]string{{"shutdown-delay", "0"}}) // it only saves time
	}
	reason := ""
	if err := srv.Close(); err != nil {
		reason = err.Error()
	}
	n.exit(p, reason, false)
}

func (p *process) terminate() {
	select {
	case p.terminated <- struct{}{}:
	default:
	}
}

// exit ends a process as far as others can tell. It does not wait, since its caller may hold locks.
func (n *Node) exit(p *process, reason string, restarts bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if p.hasExited {
		return
	}
	p.hasExited = true
	p.sockets.Kill()
	if restarts {
		n.world.Logf("%s restarts itself: %s", n.IP, reason)
	} else if reason != "" {
		n.world.Logf("%s exits: %s", n.IP, reason)
	}
	n.world.running.Go(func() {
		n.world.whileQuiescent(func() { n.SetDisk(n.Disk()) })
		p.cancel()
		if restarts {
			n.start(p.conf.ForRestart())
		} else {
			n.mu.Lock()
			n.process, n.exitReason = nil, reason
			n.mu.Unlock()
		}
		close(p.ended)
	})
}

// Terminate sends SIGTERM. It does not wait.
func (n *Node) Terminate() {
	if p := n.current(); p != nil {
		p.terminate()
	}
}

// Stop sends SIGTERM, and returns when the process has exited.
func (n *Node) Stop() {
	for p := n.current(); p != nil; p = n.current() {
		p.terminate()
		<-p.ended
	}
}

// Wait returns when the process has exited without restarting itself. Any goroutine may call it.
func (n *Node) Wait() {
	for p := n.current(); p != nil; p = n.current() {
		<-p.ended
	}
}

// Kill is kill -9. No simulated time passes.
func (n *Node) Kill() {
	for p := n.current(); p != nil; p = n.current() {
		n.exit(p, "", false)
		<-p.ended
	}
}

// PowerLoss kills the node, and undoes the unsynced writes of its Raft log. The machine is silent
// until Start. No simulated time passes.
func (n *Node) PowerLoss() {
	n.world.Network.PowerOff(n.IP)
	n.Kill()
	n.world.Network.PowerOff(n.IP) // a process that has restarted itself has turned it on
	n.mu.Lock()
	defer n.mu.Unlock()
	n.boots++
	n.disk.loseUnsynced()
}

// Freeze makes the process read and send nothing until Thaw. Unlike with SIGSTOP, its timers run.
func (n *Node) Freeze() { n.setFrozen(true) }

// Thaw ends Freeze.
func (n *Node) Thaw() { n.setFrozen(false) }

func (n *Node) setFrozen(isFrozen bool) {
	if p := n.current(); p != nil {
		p.sockets.SetFrozen(isFrozen)
	}
}

// Dir returns the data directory, which changes whenever a process exits.
func (n *Node) Dir() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.disk.dir
}

// Disk returns the node's own disk.
func (n *Node) Disk() *Disk {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.disk
}

// SnapshotDisk returns a copy of the disk as a kill would leave it now.
func (n *Node) SnapshotDisk() (snapshot *Disk) {
	n.world.whileQuiescent(func() { snapshot = n.Disk().clone() })
	return snapshot
}

// SetDisk gives a node that does not run a copy of a disk.
func (n *Node) SetDisk(d *Disk) {
	d = d.clone()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.disk = d
}

// LoseDisk gives a node that does not run an empty disk.
func (n *Node) LoseDisk() {
	d := n.world.newDisk()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.disk = d
}

// Dial connects from the clients' machine to any address, without TLS.
func (w *World) Dial(address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), dialMax)
	defer cancel()
	return w.Clients.Dial(ctx, address)
}

// Connect connects to a client port.
func (w *World) Connect(address string) (*wire.Conn, error) {
	conn, err := w.Dial(address)
	if err != nil {
		return nil, err
	}
	if w.ClientTLS != nil {
		config := w.ClientTLS.Clone()
		config.ServerName, _, _ = net.SplitHostPort(address)
		conn = tls.Client(conn, config)
	}
	return wire.New(conn), nil
}

// Connect returns a new connection to the node, or fails the test.
func (n *Node) Connect() *wire.Conn {
	n.world.T.Helper()
	c, err := n.world.Connect(n.Address())
	if err != nil {
		n.world.T.Fatal(err)
	}
	return c
}

// Do sends a command over a new connection. An error reply is an error too.
func (n *Node) Do(args ...string) (wire.Reply, error) {
	c, err := n.world.Connect(n.Address())
	if err != nil {
		return wire.Reply{}, err
	}
	defer c.Close()
	c.Deadline(time.Now().Add(replyMax))
	return c.Do(args...)
}

// Must is Do, and fails the test after an error.
func (n *Node) Must(args ...string) wire.Reply {
	n.world.T.Helper()
	reply, err := n.Do(args...)
	if err != nil {
		n.world.T.Fatalf("%q at %s: %v", args, n.IP, err)
	}
	return reply
}

// logWriter passes the lines of a process to the world's log, until that process has exited.
type logWriter struct {
	node    *Node
	process *process
	ip      string
	output  io.Writer
}

func (n *Node) logger(p *process) *slog.Logger {
	return slog.New(slog.NewTextHandler(logWriter{n, p, n.IP, n.Output}, nil))
}

func (w logWriter) Write(line []byte) (int, error) {
	w.node.mu.Lock()
	hasExited := w.process.hasExited
	w.node.mu.Unlock()
	if hasExited {
		return len(line), nil
	}
	_, rest, _ := strings.Cut(string(line), " level=")
	w.node.world.Logf("%s %s", w.ip, strings.TrimSpace(rest))
	if w.output != nil {
		return w.output.Write(line)
	}
	return len(line), nil
}
