package members

import (
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/sm"
	"golang.org/x/sys/unix"
)

// round sends RAFT HELLO to all members at once.
func (g *Group) round() {
	targets := g.targets()
	for address, c := range g.conns {
		if !slices.Contains(targets, address) {
			c.Close()
			delete(g.conns, address)
		}
	}
	after := make([]*client.Conn, len(targets))
	var all sync.WaitGroup
	for i, address := range targets {
		c := g.conns[address]
		all.Go(func() { after[i] = g.sendHello(address, c) })
	}
	all.Wait()
	for i, address := range targets {
		if delete(g.conns, address); after[i] != nil {
			g.conns[address] = after[i]
		}
	}
	g.mu.Lock()
	maps.DeleteFunc(g.failed, func(address string, _ error) bool { return !slices.Contains(targets, address) })
	g.mu.Unlock()
}

// sendHello sends RAFT HELLO over c, or over a new connection if c is nil. It returns the
// connection if that is still good.
func (g *Group) sendHello(address string, c *client.Conn) *client.Conn {
	var err error
	defer func() { g.recordResult(address, err) }()
	if c == nil {
		if c, err = g.Dial(g.ctx, address); err != nil {
			g.logRefusal(address, err)
			return nil
		}
	}
	defer context.AfterFunc(g.ctx, func() { c.Close() })()
	self, sentAt := g.Self(), g.Clock.Mono()
	own := introduction{cluster: g.replica.Cluster(), node: self.Node, raft: self.Raft, client: self.Client, run: g.Run,
		member: g.memberAt(address)}
	start := time.Now()
	r, err := c.Do(dialMax, own.args()...)
	var h *Hello
	if err == nil {
		h, err = parseHello(r)
	}
	g.logRefusal(address, err)
	if err != nil {
		c.Close()
		return nil
	}
	switch {
	case h.Cluster == g.replica.Cluster():
		took := time.Since(start)
		g.applyReads(h)
		g.recordStatus(h, sentAt, took)
		g.requestJoin(c, h, self)
	case h.State != stateForming:
		err = errForeign
	}
	return c
}

// recordResult records why an address did not answer. A nil err means that it answered.
func (g *Group) recordResult(address string, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.failed[address] = err; err == nil {
		delete(g.failed, address)
	}
}

// recordStatus stores the answer of another member. sentAt is the monotonic time of the request,
// and took its round trip.
func (g *Group) recordStatus(h *Hello, sentAt int64, took time.Duration) {
	g.mu.Lock()
	g.peerStatus[h.Node] = PeerStatus{Hello: *h, roundTrips: g.peerStatus[h.Node].withSample(took), at: g.Clock.Mono()}
	if leader := g.replica.Leader(); leader.Known && leader.ID == h.Node && g.catchUp.at == 0 {
		g.catchUp.applied, g.catchUp.at = h.Applied, sentAt
	}
	g.mu.Unlock()
	if h.RequesterRole == roleRemoved {
		g.replica.MarkRemoved()
	}
	for _, m := range h.Members {
		known := g.replica.Address(m.Node)
		if m.Raft != "" && m.Node != g.replica.ID() && (known == "" || m.Node == h.Node && known != m.Raft) {
			g.replica.SetAddress(m.Node, m.Raft)
		}
	}
}

// requestJoin asks a member to add this node, if this node is not a member yet.
func (g *Group) requestJoin(c *client.Conn, h *Hello, self sm.Member) {
	if h.RequesterRole != roleUnknown || h.State != stateMember || g.role() != 0 {
		return
	}
	_, err := c.Do(2*ChangeMax, "RAFT", "ADD", FormatID(self.Node), self.Raft, self.Client, self.Name)
	if g.loggedErrors.isNew("RAFT ADD "+FormatID(h.Node), err) {
		g.Log.Warn("The cluster has not added this node yet; retrying", "err", err)
	}
}

// probeClosedPorts reports whether a process now listens at an address where none did in the last
// round. So a node that took over a member's address is contacted before it serves clients, and a
// member that comes back is noticed at once.
func (g *Group) probeClosedPorts() bool {
	for _, address := range g.closedAddresses() {
		if c, err := net.DialTimeout("tcp", address, probeInterval); err == nil {
			c.Close()
			return true
		}
	}
	return false
}

// closedAddresses returns the addresses at which no process listened in the last round.
func (g *Group) closedAddresses() (closed []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for address, err := range g.failed {
		if errors.Is(err, unix.ECONNREFUSED) || errors.Is(err, io.EOF) { // EOF: the process exited during the request
			closed = append(closed, address)
		}
	}
	return closed
}

// errorDeduper keeps an error that recurs every second from being logged every second. The zero
// value is ready; any goroutine may use it.
type errorDeduper struct {
	mu   sync.Mutex
	last map[string]string // the last error of each operation
}

// isNew reports whether err should be logged: it differs from the last error of the same operation.
func (c *errorDeduper) isNew(about string, err error) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		delete(c.last, about)
		return false
	}
	if c.last == nil {
		c.last = map[string]string{}
	}
	known := c.last[about] == err.Error()
	c.last[about] = err.Error()
	return !known
}

// logRefusal logs a member's error reply to RAFT HELLO. A node without the right password gets no
// status from any member, and nothing else explains why. A member that does not answer at all is
// not logged here: it gets an alarm.
func (g *Group) logRefusal(address string, err error) {
	refusal := client.Refusal("")
	if err != nil && !errors.As(err, &refusal) || strings.HasPrefix(string(refusal), "LOADING") ||
		!g.loggedErrors.isNew("RAFT HELLO "+address, err) {
		return
	}
	word, _, _ := strings.Cut(string(refusal), " ")
	if slices.Contains([]string{"NOAUTH", "WRONGPASS", "NOPERM"}, word) {
		g.Log.Warn("A member does not let this node in: set masterauth to its requirepass, or masteruser and masterauth to a user "+
			"that it has", "member", address, "reply", err)
		return
	}
	g.Log.Warn("A member answers this node with an error", "member", address, "reply", err)
}
