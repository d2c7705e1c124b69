// Package cluster starts groups of nodes as processes on this machine, as users do, and checks what
// they promise: forming a group, joining it, moving, losing members, and what clients of the others
// notice when the leader is killed. test/chaos uses the rig too.
package cluster

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const (
	startMax = time.Minute
	askMax   = 15 * time.Second
)

// Rig is a group of nodes under one directory.
type Rig struct {
	Binary string
	Dir    string
	Args   []string // of every node
	Nodes  []*Node

	Timeout time.Duration // limit for things that take a moment on an idle machine

	simulated machine // nil for real processes
}

// machine runs the nodes of a rig. Tests of this package may replace it with a simulated one.
type machine interface {
	freePort() (int, error)
	launch(n *Node, log io.Writer, args []string) (*process.Server, error)
	dial(addr string) (*wire.Conn, error)
}

type realMachine struct{}

func (realMachine) freePort() (int, error) { return process.FreePort() }

func (realMachine) launch(n *Node, log io.Writer, args []string) (*process.Server, error) {
	command := n.Prefix + " " + cmp.Or(n.Binary, n.rig.Binary) + " --port {port} --dir {dir}"
	return process.LaunchLogged(log, command, n.Port, n.Dir, args...)
}

func (realMachine) dial(addr string) (*wire.Conn, error) { return wire.Dial(addr, askMax) }

// Node is one server process, which may not be running.
type Node struct {
	Name   string
	Host   string // its address; 127.0.0.1 by default
	Port   int
	Dir    string
	Binary string          // its program, if it is not the rig's
	Prefix string          // words before the command line, such as those that enter a network namespace
	Args   []string        // of this node
	Log    io.Writer       // receives a copy of its output; may be nil
	Srv    *process.Server // nil when it was not started

	rig    *Rig
	paused bool
	portMu sync.Mutex
}

// NewRig builds the server into dir, or takes the binary given.
func NewRig(dir, binary string, args ...string) (*Rig, error) {
	if binary == "" {
		var err error
		if binary, err = process.Build(dir); err != nil {
			return nil, err
		}
	}
	return &Rig{Binary: binary, Dir: dir, Args: args, Timeout: startMax}, nil
}

func (r *Rig) machine() machine {
	if r.simulated != nil {
		return r.simulated
	}
	return realMachine{}
}

// Add prepares a node and does not start it.
func (r *Rig) Add() (*Node, error) {
	port, err := r.machine().freePort()
	if err != nil {
		return nil, err
	}
	n := &Node{Name: "n" + strconv.Itoa(len(r.Nodes)+1), Host: "127.0.0.1", Port: port, rig: r}
	n.Dir = filepath.Join(r.Dir, n.Name)
	if err := os.MkdirAll(n.Dir, 0o755); err != nil {
		return nil, err
	}
	r.Nodes = append(r.Nodes, n)
	return n, nil
}

// Form starts a first node and lets others join it, until all vote.
func (r *Rig) Form(size int) error {
	for range size {
		n, err := r.Add()
		if err != nil {
			return err
		}
		if n != r.Nodes[0] {
			err = n.Start("--join", r.Nodes[0].Addr())
		} else {
			err = n.Start()
		}
		if err != nil {
			return err
		}
	}
	return r.AwaitVoters(size)
}

// AwaitVoters returns when every running node counts this many voters, and no other members
// except local ones.
func (r *Rig) AwaitVoters(size int) error {
	return process.Until(r.Timeout, func() error {
		for _, n := range r.Running() {
			members, err := n.Members()
			if err != nil {
				return err
			}
			members = slices.DeleteFunc(members, func(m map[string]string) bool { return m["role"] == "local" })
			voters := 0
			for _, m := range members {
				if m["role"] == "voter" && m["client"] != "" {
					voters++
				}
			}
			if voters != size || len(members) != size {
				return fmt.Errorf("%s counts %d voters of %d members, want %d: %v", n.Name, voters, len(members), size, members)
			}
		}
		return nil
	})
}

// Running returns the nodes whose process was started and has not been killed or stopped.
func (r *Rig) Running() (list []*Node) {
	for _, n := range r.Nodes {
		if n.Srv != nil {
			list = append(list, n)
		}
	}
	return list
}

// Leader returns the node that says it leads, if another node agrees. In a group of one it returns
// that node.
func (r *Rig) Leader() (*Node, error) {
	var leader *Node
	err := process.Until(r.Timeout, func() error {
		votes := map[string]int{}
		for _, n := range r.Running() {
			if info, err := n.Info(); err == nil {
				votes[info["leader"]]++
			}
		}
		for _, n := range r.Running() {
			info, err := n.Info()
			if err == nil && info["leader"] == info["node"] && votes[info["node"]] > len(r.Running())/2 {
				leader = n
				return nil
			}
		}
		return fmt.Errorf("no leader: %v", votes)
	})
	return leader, err
}

// Close kills whatever runs.
func (r *Rig) Close() {
	for _, n := range r.Running() {
		n.Kill()
	}
}

// Addr returns the node's client address.
func (n *Node) Addr() string {
	n.portMu.Lock()
	defer n.portMu.Unlock()
	return n.Host + ":" + strconv.Itoa(n.Port)
}

// ChangePort gives a node that does not run another address. Other goroutines may call Addr
// meanwhile.
func (n *Node) ChangePort() error {
	port, err := n.rig.machine().freePort()
	if err == nil {
		n.portMu.Lock()
		defer n.portMu.Unlock()
		n.Port = port
	}
	return err
}

// Launch starts the process and returns at once.
func (n *Node) Launch(more ...string) (err error) {
	args := slices.Concat([]string{"--enable-debug-command", "yes"}, n.rig.Args, n.Args, more)
	log := n.Log
	if log == nil {
		log = io.Discard
	}
	n.Srv, err = n.rig.machine().launch(n, log, args)
	return err
}

// Start starts the process and waits until it serves.
func (n *Node) Start(more ...string) error {
	if err := n.Launch(more...); err != nil {
		return err
	}
	if err := n.Srv.WaitReady(n.rig.Timeout); err != nil {
		return fmt.Errorf("%s: %w", n.Name, err)
	}
	return nil
}

// Kill is kill -9.
func (n *Node) Kill() {
	if n.Srv != nil {
		n.paused = false // Resume would let the process run once more
		n.Srv.Kill()
		n.Srv = nil
	}
}

// Stop is SIGTERM.
func (n *Node) Stop(within time.Duration) error {
	err := n.Srv.Stop(within)
	n.Srv = nil
	return err
}

// Pause sends SIGSTOP, and Resume SIGCONT. Pause returns when the process has stopped: the signal
// goes to one thread, which has to run to stop the others.
func (n *Node) Pause() {
	n.paused = true
	n.Srv.Signal(syscall.SIGSTOP)
	_ = process.Until(askMax, func() error { return checkStopped(n.Srv.Pid) })
}

// checkStopped returns an error unless all threads have stopped, if the system reports that.
func checkStopped(pid int) error {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid))
	for _, name := range threads {
		if status, err := os.ReadFile(name); err == nil && !strings.Contains(string(status), "\nState:\tT") {
			return fmt.Errorf("%s does not stand still", name)
		}
	}
	return nil
}

// Resume ends Pause.
func (n *Node) Resume() {
	if n.paused {
		n.paused = false
		n.Srv.Signal(syscall.SIGCONT)
	}
}

// Do runs one command on a connection of its own.
func (n *Node) Do(args ...string) (wire.Reply, error) {
	c, err := n.rig.machine().dial(n.Addr())
	if err != nil {
		return wire.Reply{}, err
	}
	defer c.Close()
	c.Deadline(time.Now().Add(askMax))
	r, err := c.Do(args...)
	if err != nil {
		return r, fmt.Errorf("%s: %s: %w", n.Name, strings.Join(args, " "), err)
	}
	return r, nil
}

// Info is RAFT INFO.
func (n *Node) Info() (map[string]string, error) {
	r, err := n.Do("RAFT", "INFO")
	if err != nil {
		return nil, err
	}
	return r.Fields(), nil
}

// Members is RAFT MEMBERS.
func (n *Node) Members() (list []map[string]string, err error) {
	r, err := n.Do("RAFT", "MEMBERS")
	for _, e := range r.Elems {
		list = append(list, e.Fields())
	}
	return list, err
}

// Revision returns the revision and the hash of REVISION INFO, which belong together.
func (n *Node) Revision() (map[string]string, error) {
	r, err := n.Do("REVISION", "INFO")
	return r.Fields(), err
}

// SameState returns when all running nodes have the same revision and hash. No client may write
// meanwhile.
func (r *Rig) SameState() error {
	return process.Until(r.Timeout, func() error {
		var first map[string]string
		for _, n := range r.Running() {
			rev, err := n.Revision()
			if err != nil {
				return err
			}
			if first == nil {
				first = rev
			}
			if rev["current"] != first["current"] || rev["hash"] != first["hash"] {
				return fmt.Errorf("%s has revision %s, hash %s, and %s has revision %s, hash %s", n.Name, rev["current"], rev["hash"],
					r.Running()[0].Name, first["current"], first["hash"])
			}
		}
		return nil
	})
}
