// Package monitors keeps the connections that have sent MONITOR. While one of them sees the whole
// server, this node is itself a monitor of every other node.
//
// # Goroutines
//
// Follow starts one for each other node. It exits when its connection fails, or at the first call
// of Follow that no longer needs it. Any goroutine may use a Set.
package monitors

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/clients/internal/peers"
	"github.com/redoubt-db/redoubt/resp"
)

// Verb is the request with which another node becomes a monitor.
const Verb = "MONITOR"

// Kind says what a monitor sees. Kinds can be combined to select monitors.
type Kind uint8

const (
	OfNode   Kind = 1 << iota // the commands that this node runs
	OfServer                  // those that the clients of all nodes send
	ForNode                   // those that this node's clients send; it is another node
	Starting                  // nothing yet; it becomes OfServer
)

type monitor[S comparable] struct {
	session S
	kind    Kind
}

// Set has the monitors of a node. S is the type of a session.
type Set[S comparable] struct {
	peers *peers.Client
	nodes func() []peers.Member
	post  func(S, resp.Value)

	list atomic.Pointer[[]monitor[S]] // nil while there are none; never modified in place

	mu      sync.Mutex // guards sources, and serializes the changes of list
	sources map[peers.Member]*source
}

// source is another node that sends its lines.
type source struct {
	cancel  context.CancelFunc
	started chan struct{} // closed when it has accepted or failed
}

// Init must be called first. post passes a line of another node to a monitor, and must not block.
func (m *Set[S]) Init(client *peers.Client, nodes func() []peers.Member, post func(S, resp.Value)) {
	m.peers, m.nodes, m.post, m.sources = client, nodes, post, map[peers.Member]*source{}
}

// Any reports whether there is a monitor.
func (m *Set[S]) Any() bool { return m.list.Load() != nil }

func (m *Set[S]) all() []monitor[S] {
	if list := m.list.Load(); list != nil {
		return *list
	}
	return nil
}

// Add makes a session a monitor, or changes its kind.
func (m *Set[S]) Add(s S, kind Kind) { m.replace(s, monitor[S]{s, kind}) }

// Remove does nothing unless the session is a monitor.
func (m *Set[S]) Remove(s S) {
	if m.Any() {
		m.replace(s)
	}
}

func (m *Set[S]) replace(s S, with ...monitor[S]) {
	m.mu.Lock()
	defer m.mu.Unlock()
	list := append(slices.DeleteFunc(slices.Clone(m.all()), func(other monitor[S]) bool { return other.session == s }), with...)
	if len(list) == 0 {
		m.list.Store(nil)
	} else {
		m.list.Store(&list)
	}
}

// Send calls send for the monitors of some kinds. Other nodes get a bulk string, since their
// clients limit the length of a line.
func (m *Set[S]) Send(line string, kinds Kind, send func(S, resp.Value)) {
	for _, to := range m.all() {
		switch to.kind & kinds {
		case 0:
		case ForNode:
			send(to.session, resp.BulkString(line))
		default:
			send(to.session, resp.Simple(line))
		}
	}
}

// Follow connects to the nodes whose lines are needed, and disconnects from the others. It does not
// block. It is called for a new monitor, and once a second.
func (m *Set[S]) Follow() Startup {
	var nodes []peers.Member
	isNeeded := func(to monitor[S]) bool { return to.kind&(OfServer|Starting) != 0 }
	if slices.ContainsFunc(m.all(), isNeeded) {
		nodes = m.nodes()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if nodes == nil && slices.ContainsFunc(m.all(), isNeeded) { // that monitor calls Follow itself
		return nil
	}
	for node, from := range m.sources {
		if !slices.Contains(nodes, node) {
			from.cancel()
			delete(m.sources, node)
		}
	}
	var startup Startup
	for _, node := range nodes {
		if m.sources[node] == nil {
			ctx, cancel := context.WithCancel(m.peers.Context)
			m.sources[node] = &source{cancel, make(chan struct{})}
			go m.read(ctx, node, m.sources[node])
		}
		startup = append(startup, m.sources[node].started)
	}
	return startup
}

func (m *Set[S]) read(ctx context.Context, node peers.Member, from *source) {
	onStarted := sync.OnceFunc(func() { close(from.started) })
	m.peers.Stream(ctx, node, Verb, onStarted, func(line string) { m.Send(line, OfServer, m.post) })
	onStarted()
	from.cancel()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.sources[node] == from {
		delete(m.sources, node)
	}
}

// Startup has a channel for each other node.
type Startup []chan struct{}

// Wait returns when each node sends its lines, or has failed to within peers.CallTimeMax.
func (s Startup) Wait() {
	ctx, cancel := context.WithTimeout(context.Background(), peers.CallTimeMax)
	defer cancel()
	for _, started := range s {
		select {
		case <-started:
		case <-ctx.Done():
		}
	}
}
