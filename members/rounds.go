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
		all.Go(func() { after[i] = g.greet(address, c) })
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

// greet sends RAFT HELLO over c, or over a new connection if c is nil. It returns the connection if that is still good.
func (g *Group) greet(address string, c *client.Conn) *client.Conn {
	var err error
	defer func() { g.note(address, err) }()
	if c == nil {
		if c, err = g.Dial(g.life, address); err != nil {
			g.tellRefusal(address, err)
			return nil
		}
	}
	defer context.AfterFunc(g.life, func() { c.Close() })()
	self, asked := g.Self(), g.Clock.Mono()
	own := introduction{cluster: g.replica.Cluster(), node: self.Node, raft: self.Raft, client: self.Client, run: g.Run, member: g.expected(address)}
	began := time.Now()
	r, err := c.Do(dialMax, own.args()...)
	var h *Hello
	if err == nil {
		h, err = parseHello(r)
	}
	g.tellRefusal(address, err)
	if err != nil {
		c.Close()
		return nil
	}
	switch {
	case h.Cluster == g.replica.Cluster():
		g.hear(h, asked, time.Since(began))
		g.askToBeAdded(c, h, self)
	case h.State != stateForming:
		err = errForeign
	}
	return c
}

// note keeps why there was no answer from an address. A nil err is an answer.
func (g *Group) note(address string, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.failed[address] = err; err == nil {
		delete(g.failed, address)
	}
}

// hear takes over the answer of another member, which was asked at that time of the monotonic clock, and took so long.
func (g *Group) hear(h *Hello, asked int64, took time.Duration) {
	g.mu.Lock()
	g.heard[h.Node] = Heard{Hello: *h, trips: g.heard[h.Node].and(took), at: g.Clock.Mono()}
	if leader := g.replica.Leader(); leader.Known && leader.ID == h.Node && g.catchUp.at == 0 {
		g.catchUp.applied, g.catchUp.at = h.Applied, asked
	}
	g.mu.Unlock()
	if h.You == youRemoved {
		g.replica.MarkRemoved()
	}
	for _, m := range h.Members {
		known := g.replica.Address(m.Node)
		if m.Raft != "" && m.Node != g.replica.ID() && (known == "" || m.Node == h.Node && known != m.Raft) {
			g.replica.SetAddress(m.Node, m.Raft)
		}
	}
}

// askToBeAdded has a member add this node, if this node belongs to no group yet.
func (g *Group) askToBeAdded(c *client.Conn, h *Hello, self sm.Member) {
	if h.You != youUnknown || h.State != stateMember || g.role() != 0 {
		return
	}
	_, err := c.Do(2*ChangeMax, "RAFT", "ADD", FormatID(self.Node), self.Raft, self.Client, self.Name)
	if g.complaints.isNew("RAFT ADD "+FormatID(h.Node), err) {
		g.Log.Warn("The cluster did not add this node yet; it asks again", "err", err)
	}
}

// opened tells whether a process listens again at an address where none did in the last round. So a node that took a member's place hears of the others before it serves
// clients, and a member that comes back is known at once.
func (g *Group) opened() bool {
	g.mu.Lock()
	var closed []string
	for address, err := range g.failed {
		if errors.Is(err, unix.ECONNREFUSED) || errors.Is(err, io.EOF) { // EOF: the process ended while it was asked
			closed = append(closed, address)
		}
	}
	g.mu.Unlock()
	for _, address := range closed {
		if c, err := net.DialTimeout("tcp", address, knockEvery); err == nil {
			c.Close()
			return true
		}
	}
	return false
}

// complaints keeps an error that returns every second from being logged every second. The zero value is ready; any goroutine may use it.
type complaints struct {
	mu   sync.Mutex
	last map[string]string // the last error of each thing that is tried
}

// isNew tells whether err is to be logged: it differs from the last error about the same thing.
func (c *complaints) isNew(about string, err error) bool {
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

// tellRefusal logs the error reply of a member to RAFT HELLO. A node without the right password hears no member, and nothing else says why. A member that does not answer at
// all is not logged here: it gets an alarm.
func (g *Group) tellRefusal(address string, err error) {
	refusal := client.Refusal("")
	if err != nil && !errors.As(err, &refusal) || strings.HasPrefix(string(refusal), "LOADING") || !g.complaints.isNew("RAFT HELLO "+address, err) {
		return
	}
	word, _, _ := strings.Cut(string(refusal), " ")
	if slices.Contains([]string{"NOAUTH", "WRONGPASS", "NOPERM"}, word) {
		g.Log.Warn("A member does not let this node in: set masterauth to its requirepass, or masteruser and masterauth to a user that it has", "member", address, "reply", err)
		return
	}
	g.Log.Warn("A member answers this node with an error", "member", address, "reply", err)
}
