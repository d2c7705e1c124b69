package cluster

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"

	"github.com/redoubt-db/redoubt/server"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/simnode"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// simulatedMachines has the *simulatedMachine of each test that runs in simulate.
var simulatedMachines sync.Map

// simulate runs a test on the simulated clock. Its rigs start nodes of package simnode instead of
// processes. The test cannot have subtests, pause a node, or run a program that connects to one.
func simulate(t *testing.T, test func(*testing.T)) {
	t.Helper()
	simnode.Run(t, func(w *simnode.World) {
		w.LogLines = 0 // each rig prints the logs of its nodes
		w.Clients.Assign(w.T)
		simulatedMachines.Store(w.T, &simulatedMachine{w})
		defer simulatedMachines.Delete(w.T)
		test(w.T)
	})
}

// simulatedMachineOf returns nil for a test with real processes.
func simulatedMachineOf(t *testing.T) *simulatedMachine {
	value, _ := simulatedMachines.Load(t)
	m, _ := value.(*simulatedMachine)
	return m
}

// simulatedMachine has the nodes and the clients of a test, which connect through its loopback.
type simulatedMachine struct{ world *simnode.World }

func (m *simulatedMachine) freePort() (int, error) { return m.world.Clients.NewPort(), nil }

func (m *simulatedMachine) dial(addr string) (*wire.Conn, error) {
	return wire.DialFor(m.world.T, addr, askMax)
}

func (m *simulatedMachine) launch(n *Node, log io.Writer, args []string) (*process.Server, error) {
	noSocket := []string{"--unixsocket", ""} // waiting for a real socket would stop the clock
	node := m.world.NewNode(simnode.ClientIP, slices.Concat([]string{"--port", strconv.Itoa(n.Port)}, args, noSocket)...)
	if err := syscall.Rename(n.Dir, node.Dir()); err != nil { // os.Rename does not replace an empty directory
		return nil, err
	}
	p := &simulatedProcess{node: node, dir: n.Dir, exited: make(chan error, 1)}
	reader, writer := io.Pipe()
	node.Output = writer
	node.Configure = func(o *server.Options) {
		if err := p.linkDir(o.Conf.String("dir")); err != nil {
			m.world.T.Error(err)
		}
	}
	srv := process.Attach(p, reader, log, n.Port, n.Dir)
	node.Start()
	go p.reap(writer)
	return srv, nil
}

// simulatedProcess implements process.Handle.
//
// The data directory of a simnode.Node changes with each restart, but tests expect the files in
// Node.Dir. So that path is a symbolic link while the node runs, and gets the files at its exit.
type simulatedProcess struct {
	node   *simnode.Node
	dir    string
	exited chan error
}

func (p *simulatedProcess) linkDir(target string) error {
	_ = os.Remove(p.dir) // it exists only after a restart
	return os.Symlink(target, p.dir)
}

func (p *simulatedProcess) reap(log io.WriteCloser) {
	defer log.Close()
	p.node.Wait()
	_ = os.Remove(p.dir) // it does not exist if the arguments were refused
	err := os.Rename(p.node.Dir(), p.dir)
	if reason := p.node.ExitReason(); reason != "" {
		fmt.Fprintln(log, reason)
		err = errors.Join(err, errors.New(reason))
	}
	p.exited <- err
}

func (p *simulatedProcess) Wait() error { return <-p.exited }

func (p *simulatedProcess) Signal(signal os.Signal) error {
	switch signal {
	case syscall.SIGKILL:
		p.node.Kill()
	case syscall.SIGTERM:
		p.node.Terminate()
	default:
		panic(fmt.Sprintf("a simulated process cannot take the signal %q", signal))
	}
	return nil
}
