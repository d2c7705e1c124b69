package members

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/members/internal/lifecycle"
)

// round sends RAFT HELLO to all voters and learners at once.
func (g *Group) round() {
	targets := g.targets()
	for address, c := range g.connsByAddress {
		if !slices.Contains(targets, address) {
			c.Close()
			delete(g.connsByAddress, address)
		}
	}
	after := make([]*client.Conn, len(targets))
	var all sync.WaitGroup
	for i, address := range targets {
		c := g.connsByAddress[address]
		all.Go(func() { after[i] = g.sendHello(address, c) })
	}
	all.Wait()
	for i, address := range targets {
		if delete(g.connsByAddress, address); after[i] != nil {
			g.connsByAddress[address] = after[i]
		}
	}
	g.mu.Lock()
	maps.DeleteFunc(g.helloErrsByAddress, func(address string, _ error) bool { return !slices.Contains(targets, address) })
	g.mu.Unlock()
}

// sendHello sends RAFT HELLO over c, or over a new connection if c is nil. It returns the
// connection if that is still good.
func (g *Group) sendHello(address string, c *client.Conn) *client.Conn {
	var err error
	defer func() {
		if g.ctx.Err() == nil { // a request that Stop has cut short says nothing about the member
			g.recordResult(address, err)
		}
	}()
	if c == nil {
		if c, err = g.Dial(g.ctx, address); err != nil {
			g.logRefusal(address, err)
			return nil
		}
	}
	defer context.AfterFunc(g.ctx, func() { c.Close() })()
	expectedID, sentAt := g.memberAt(address), g.Clock.Mono()
	start := time.Now()
	r, err := g.introduction(expectedID, g.voteRequest()).send(c)
	var h *HelloReply
	if err == nil {
		h, err = parseHello(r)
	}
	g.logRefusal(address, err)
	if err != nil {
		c.Close()
		return nil
	}
	switch {
	case h.GroupID == g.replica.Cluster() &&
		!g.Lifecycle.identities.admits(h.NodeID, h.RunID, cmp.Or(h.member(h.NodeID).ClientAddress, address), ""):
	case h.GroupID == g.replica.Cluster():
		took := time.Since(start)
		g.applyReads(h)
		g.recordStatus(h, sentAt, took)
		g.locals.recordRelayed(h.Locals)
		g.keys.onAnswer(h)
		g.joinRequests.onAnswer(address, h)
	case h.State != stateForming:
		err = g.Lifecycle.otherGroupError(h)
	}
	// The name may have a new address by now, and only a new connection looks it up.
	isOther := err != nil || expectedID != 0 && h.NodeID != expectedID
	if _, notIP := netip.ParseAddrPort(address); isOther && notIP != nil {
		c.Close()
		return nil
	}
	return c
}

func (g *Group) introduction(expectedMemberID uint64, request lifecycle.Request) helloRequest {
	self := g.Self()
	return helloRequest{groupID: g.replica.Cluster(), nodeID: self.NodeID, raftAddress: self.RaftAddress, clientAddress: self.ClientAddress,
		runID: g.RunID, expectedMemberID: expectedMemberID, request: request, boundHosts: BoundHosts(g.Conf.View())}
}

// recordResult records why an address did not answer. A nil err means that it answered.
func (g *Group) recordResult(address string, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.helloErrsByAddress[address] = err
	if err == nil {
		delete(g.helloErrsByAddress, address)
	}
}

// recordStatus stores the answer of another member. sentAt is the monotonic time of the request,
// and took its round trip.
func (g *Group) recordStatus(h *HelloReply, sentAt int64, took time.Duration) {
	g.mu.Lock()
	last := g.peerStatus[h.NodeID]
	if last.RunID != h.RunID {
		last.previousRunID = last.RunID
	}
	g.peerStatus[h.NodeID] = PeerStatus{
		HelloReply: *h, roundTripStats: last.withSample(took), receivedAtNanos: g.Clock.Mono(), previousRunID: last.previousRunID,
		requestedAtNanos: sentAt,
	}
	if leader := g.replica.Leader(); leader.Known && leader.ID == h.NodeID && g.catchUpTarget.at == 0 {
		g.catchUpTarget.applied, g.catchUpTarget.at = h.AppliedIndex, sentAt
	}
	g.mu.Unlock()
	if h.RequesterRole == roleRemoved {
		g.replica.MarkRemoved()
	}
	for _, m := range h.Members {
		known := g.replica.Address(m.NodeID)
		if m.RaftAddress != "" && m.NodeID != g.replica.ID() && (known == "" || m.NodeID == h.NodeID && known != m.RaftAddress) {
			g.replica.SetAddress(m.NodeID, m.RaftAddress)
		}
	}
}

// probeClosedPorts reports whether a process now listens at an address where none did in the last
// round. So a node that took over a member's address is contacted before it serves clients, and a
// member that comes back is noticed at once.
func (g *Group) probeClosedPorts() bool {
	for _, address := range g.closedAddresses() {
		ctx, cancel := context.WithTimeout(g.ctx, probeInterval)
		c, err := g.Dialer.TCP(ctx, address, 0)
		if cancel(); err == nil {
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
	for address, err := range g.helloErrsByAddress {
		if errors.Is(err, unix.ECONNREFUSED) || errors.Is(err, io.EOF) { // EOF: the process exited during the request
			closed = append(closed, address)
		}
	}
	return closed
}

// isAnyLoading reports whether a node has answered the last round with LOADING.
func (g *Group) isAnyLoading() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(maps.Values(g.helloErrsByAddress)), isLoading)
}

// isLoading reports whether err is the reply LOADING.
func isLoading(err error) bool {
	reply, isReply := errors.AsType[client.ErrorReply](err)
	return isReply && strings.HasPrefix(string(reply), "LOADING")
}

// errorDeduper keeps an error that recurs every second from being logged every second. The zero
// value is ready; any goroutine may use it.
type errorDeduper struct {
	mu                   sync.Mutex
	lastErrorByOperation map[string]string // the last error of each operation
}

// isNew reports whether err should be logged: it differs from the last error of the same operation.
func (d *errorDeduper) isNew(about string, err error) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err == nil {
		delete(d.lastErrorByOperation, about)
		return false
	}
	if d.lastErrorByOperation == nil {
		d.lastErrorByOperation = map[string]string{}
	}
	known := d.lastErrorByOperation[about] == err.Error()
	d.lastErrorByOperation[about] = err.Error()
	return !known
}

// logRefusal logs a member's error reply to RAFT HELLO. A node without the right password gets no
// status from any member, and nothing else explains why. A member that does not answer at all is
// not logged here: it gets an alarm.
func (g *Group) logRefusal(address string, err error) {
	refusal := client.ErrorReply("")
	if err != nil && !errors.As(err, &refusal) || isLoading(err) || !g.loggedErrors.isNew("RAFT HELLO "+address, err) {
		return
	}
	word, _, _ := strings.Cut(string(refusal), " ")
	if slices.Contains([]string{"NOAUTH", "WRONGPASS", "NOPERM"}, word) {
		g.Log.Warn("A member does not let this node in: set join-user and join-password (by default masteruser and masterauth) "+
			"to a user that it has", "member", address, "reply", err)
		return
	}
	g.Log.Warn("A member answers this node with an error", "member", address, "reply", err)
}
