// Package simnet is a TCP network in memory, for a bubble of package testing/synctest. Its
// goroutines wait only on channels and timers, so the bubble's clock advances while they do.
// Addresses are IPv4 addresses with a port, and each machine has a loopback of its own.
//
// As with TCP, a cut link delays bytes and loses none, a killed process closes its connections,
// and a machine without power is silent.
package simnet

import (
	"context"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	keepAliveMax = 45 * time.Second // until a connection to a silent machine fails
	firstPort    = 40000            // of outgoing connections
)

// Network connects machines. Any goroutine of the bubble may use it.
type Network struct {
	mu        sync.Mutex // guards everything in this package
	latency   time.Duration
	isOn      map[netip.Addr]bool
	isCut     map[link]bool
	listeners map[port]*listener
	conns     map[*Conn]bool
	changed   chan struct{} // closed when a link or a process may have come back
	lastPort  uint16
	portCount atomic.Int64 // see NewPort
}

// link is one direction between two machines.
type link struct{ from, to netip.Addr }

// port is an address on which a machine listens.
type port struct {
	machine netip.Addr
	address netip.AddrPort
}

// New returns a network on which bytes take some time from one end to the other.
func New(latency time.Duration) *Network {
	return &Network{latency: latency, isOn: map[netip.Addr]bool{}, isCut: map[link]bool{}, listeners: map[port]*listener{},
		conns: map[*Conn]bool{}, changed: make(chan struct{})}
}

// SetLatency applies to the bytes that are written from now on.
func (n *Network) SetLatency(latency time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.latency = latency
}

// Cut holds back what one machine sends to another, until Heal.
func (n *Network) Cut(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.isCut[link{netip.MustParseAddr(from), netip.MustParseAddr(to)}] = true
}

// Heal repairs all links.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.isCut)
	n.wakeAll()
}

// PowerOff makes a machine silent. What it has sent and is still on its way is lost. The next
// NewProcess there turns it on again.
func (n *Network) PowerOff(ip string) {
	machine := netip.MustParseAddr(ip)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.isOn[machine] = false
	for c := range n.conns {
		if c.process.machine == machine && !c.isClosed {
			c.vanish()
		}
	}
	for p, l := range n.listeners {
		if p.machine == machine {
			l.close()
		}
	}
}

func (n *Network) wakeAll() {
	close(n.changed)
	n.changed = make(chan struct{})
	for c := range n.conns {
		signal(c.readable)
	}
	for _, l := range n.listeners {
		signal(l.acceptable)
	}
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Process owns listeners and connections. It implements dial.Network.
type Process struct {
	network  *Network
	machine  netip.Addr
	isFrozen bool
	isKilled bool

	frozenAt   time.Time
	frozenTime atomic.Int64 // of the freezes that have ended
}

// NewProcess returns a process on the machine with an IP address.
func (n *Network) NewProcess(ip string) *Process {
	p := &Process{network: n, machine: netip.MustParseAddr(ip)}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.isOn[p.machine] {
		return p
	}
	n.isOn[p.machine] = true
	for c := range n.conns {
		if c.peer.hasVanished && c.peer.process.machine == p.machine && c.peer.unreadBytes > 0 {
			c.peer.sendEnd(syscall.ECONNRESET) // the answer to a retransmission
		}
	}
	n.wakeAll()
	return p
}

// SetFrozen stops or continues all that the process reads, accepts and sends. Its kernel still
// takes connections and bytes.
func (p *Process) SetFrozen(isFrozen bool) {
	p.network.mu.Lock()
	defer p.network.mu.Unlock()
	switch {
	case isFrozen && !p.isFrozen:
		p.frozenAt = time.Now()
	case !isFrozen && p.isFrozen:
		p.frozenTime.Add(int64(time.Since(p.frozenAt)))
	}
	p.isFrozen = isFrozen
	p.network.wakeAll()
}

// FrozenTime grows at each thaw. A clock that includes it jumps then, as for a stopped process.
func (p *Process) FrozenTime() time.Duration { return time.Duration(p.frozenTime.Load()) }

// Kill closes the sockets of the process. It can open no new ones.
func (p *Process) Kill() {
	n := p.network
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range n.listeners {
		if l.process == p {
			l.close()
		}
	}
	for c := range n.conns {
		if c.process == p {
			c.close()
		}
	}
	p.isKilled, p.isFrozen = true, false
	n.wakeAll()
}

func opError(op string, errno syscall.Errno) error {
	return &net.OpError{Op: op, Net: "tcp", Err: os.NewSyscallError(op, errno)}
}

// Listen opens a port at the machine's address, at its loopback, or at both.
func (p *Process) Listen(address string) (net.Listener, error) {
	a, err := netip.ParseAddrPort(address)
	if ip := a.Addr(); err != nil || !ip.Is4() || ip != p.machine && !ip.IsLoopback() && !ip.IsUnspecified() {
		return nil, opError("listen", syscall.EADDRNOTAVAIL)
	}
	n := p.network
	n.mu.Lock()
	defer n.mu.Unlock()
	l := &listener{process: p, port: port{p.machine, a}, acceptable: make(chan struct{}, 1)}
	switch {
	case p.isKilled:
		return nil, opError("listen", syscall.EADDRNOTAVAIL)
	case n.listeners[l.port] != nil:
		return nil, opError("listen", syscall.EADDRINUSE)
	}
	n.listeners[l.port] = l
	return l, nil
}

// Dial takes a round trip. It waits for a silent machine until ctx ends.
func (p *Process) Dial(ctx context.Context, address string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, opError("dial", syscall.EHOSTUNREACH)
	}
	n := p.network
	n.mu.Lock()
	roundTrip := 2 * n.latency
	n.mu.Unlock()
	time.Sleep(roundTrip)
	for ctx.Err() == nil {
		n.mu.Lock()
		conn, err := p.connect(to)
		changed := n.changed
		n.mu.Unlock()
		if err != nil {
			return nil, err
		}
		if conn != nil {
			return conn, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return nil, &net.OpError{Op: "dial", Net: "tcp", Err: ctx.Err()}
}

// connect returns nil, nil if there is no answer.
func (p *Process) connect(to netip.AddrPort) (*Conn, error) {
	n, source, machine := p.network, p.machine, to.Addr()
	if to.Addr().IsLoopback() {
		source, machine = to.Addr(), p.machine
	}
	if p.isKilled {
		return nil, opError("dial", syscall.ENETDOWN)
	}
	if p.isFrozen || !n.isOn[machine] || n.isCut[link{p.machine, machine}] || n.isCut[link{machine, p.machine}] {
		return nil, nil
	}
	l := n.listeners[port{machine, to}]
	if l == nil {
		l = n.listeners[port{machine, netip.AddrPortFrom(netip.IPv4Unspecified(), to.Port())}]
	}
	if l == nil {
		return nil, opError("connect", syscall.ECONNREFUSED)
	}
	n.lastPort = max(n.lastPort+1, firstPort)
	near, far := newConn(p, netip.AddrPortFrom(source, n.lastPort)), newConn(l.process, to)
	near.peer, far.peer = far, near
	l.backlog = append(l.backlog, far)
	signal(l.acceptable)
	return near, nil
}

type listener struct {
	process    *Process
	port       port
	acceptable chan struct{}
	backlog    []*Conn
	isClosed   bool
}

func (l *listener) Accept() (net.Conn, error) {
	mu := &l.process.network.mu
	mu.Lock()
	defer mu.Unlock()
	for !l.isClosed {
		if len(l.backlog) > 0 && !l.process.isFrozen {
			c := l.backlog[0]
			l.backlog = l.backlog[1:]
			return c, nil
		}
		mu.Unlock()
		<-l.acceptable
		mu.Lock()
	}
	return nil, &net.OpError{Op: "accept", Net: "tcp", Err: net.ErrClosed}
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.port.address) }

func (l *listener) Close() error {
	l.process.network.mu.Lock()
	defer l.process.network.mu.Unlock()
	l.close()
	return nil
}

func (l *listener) close() {
	if l.isClosed {
		return
	}
	l.isClosed = true
	delete(l.process.network.listeners, l.port)
	for _, c := range l.backlog {
		c.close()
	}
	signal(l.acceptable)
}
