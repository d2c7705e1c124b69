package server

import (
	"container/list"
	"errors"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/conf/tlsconf"
	"github.com/redoubt-db/redoubt/internal/nodestate"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
)

// The sessions of package clients need the state and the log. Until those are open, an earlyPort
// has the client ports, and its answers follow the node's state:
//
//   - While the node awaits its group, it answers other nodes, and tells clients what it waits for.
//   - Otherwise it answers LOADING, as Redis does while it loads its data. Liveness probes rely on
//     that: they would kill a node whose port stays closed during a long import.

const (
	earlyReadBytes    = 4 << 10                // that are read at a time
	earlyCommandMax   = 1 << 20                // bytes of one command
	earlyLastReplyMax = 100 * time.Millisecond // for which closing waits to send a reply
	earlyAcceptPause  = 50 * time.Millisecond  // after an error, such as a lack of descriptors
)

var dataLoadingReply = resp.Error("LOADING Redoubt is loading its data")

type earlyPort struct {
	group     *members.Group
	listeners []net.Listener
	done      sync.WaitGroup

	// slots has an element for each open connection. When it is full, the oldest connection gives
	// way: other nodes ask over new connections, so idle clients cannot keep them out.
	slots chan struct{}

	mu       sync.Mutex
	conns    list.List // of net.Conn, oldest first; without those that are being closed
	isClosed bool
}

// earlyLogin is what a connection has proved. No permissions are known yet, so only masterauth
// shows that it is a member's.
type earlyLogin struct {
	isAuthenticated, isMember bool
	hasNamedUser              bool // by its certificate; only the group knows whether that user exists
	isLockedOut               bool // it lacks the certificate that a member needs
}

func serveEarly(g *members.Group, listeners []net.Listener, connsMax int64) *earlyPort {
	p := &earlyPort{group: g, listeners: listeners, slots: make(chan struct{}, connsMax)}
	for _, l := range listeners {
		p.done.Go(func() { p.accept(l) })
	}
	return p
}

func (p *earlyPort) accept(l net.Listener) {
	for {
		c, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			time.Sleep(earlyAcceptPause)
			continue
		}
		entry := p.addConn(c)
		p.slots <- struct{}{}
		p.done.Go(func() {
			if hasReplied := p.serve(c); !hasReplied && p.isLoading() {
				_, _ = c.Write(dataLoadingReply.Append(nil, resp.RESP2))
			}
			p.mu.Lock()
			p.conns.Remove(entry) // does nothing if addConn has removed it
			p.mu.Unlock()
			c.Close()
			<-p.slots
		})
	}
}

// addConn makes sure that a slot is free, or will be soon.
func (p *earlyPort) addConn(c net.Conn) *list.Element {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isClosed {
		stopReading(c)
	}
	if p.conns.Len() == cap(p.slots) {
		stopReading(p.conns.Remove(p.conns.Front()).(net.Conn))
	}
	return p.conns.PushBack(c)
}

// stopReading makes serve return after its last reply.
func stopReading(c net.Conn) {
	_ = c.SetWriteDeadline(time.Now().Add(earlyLastReplyMax))
	_ = c.SetReadDeadline(time.Now())
}

func (p *earlyPort) isLoading() bool { return !p.group.State.Has(nodestate.AwaitingGroup) }

func (p *earlyPort) serve(c net.Conn) (hasReplied bool) {
	var in resp.Reader
	var limits resp.Limits
	var buf []byte
	view := p.group.Conf.View()
	peer, _ := c.RemoteAddr().(*net.TCPAddr)
	isAdmitted := !view.Bool("protected-mode") || peer != nil && peer.IP.IsLoopback()
	login := earlyLogin{isAuthenticated: p.group.Authenticate(nil)}
	login.isMember = login.isAuthenticated && isAdmitted && view.JoinLogin().Password == ""
	piece := make([]byte, earlyReadBytes)
	for {
		n, err := c.Read(piece)
		if err != nil || len(buf)+n > earlyCommandMax {
			return hasReplied
		}
		buf = append(buf, piece[:n]...)
		secure := tlsconf.StateOf(c)
		login.hasNamedUser = tlsconf.UserNames(view, secure) != nil
		login.isLockedOut = view.Bool("tls-cluster") && view.String("tls-revoked-keys") != "" && len(secure.VerifiedChains) == 0
		for len(buf) > 0 {
			args, used, err := in.Next(buf, &limits, login.isAuthenticated || login.hasNamedUser || p.isLoading())
			if err != nil {
				return hasReplied
			}
			if used == 0 {
				break
			}
			reply := p.answer(args, &login)
			buf, hasReplied = buf[used:], true
			if _, err := c.Write(reply.Append(nil, resp.RESP2)); err != nil {
				return hasReplied
			}
		}
	}
}

func (p *earlyPort) answer(args [][]byte, login *earlyLogin) resp.Value {
	is := func(i int, word string) bool { return len(args) > i && strings.EqualFold(string(args[i]), word) }
	lifecycle, isHello := p.group.Lifecycle, is(0, "RAFT") && is(1, "HELLO")
	switch {
	case is(0, "AUTH") && len(args) >= 2:
		return p.logIn(args[1:], login)
	case p.isLoading():
		return dataLoadingReply
	case isHello:
		if report := lifecycle.AnonymousReport(args[2:]); !report.IsNone() {
			return report
		}
		if login.isAuthenticated {
			return lifecycle.AnswerBeforeOpening(args[2:], login.isMember)
		}
	case login.isAuthenticated:
		return lifecycle.LoadingReply()
	case login.hasNamedUser, is(0, "HELLO") && len(args) >= 5: // that has AUTH
		return members.LoadingReply
	}
	return resp.Error("NOAUTH Authentication required.")
}

func (p *earlyPort) logIn(auth [][]byte, login *earlyLogin) resp.Value {
	isMember := p.group.Lifecycle.IsMemberLogin(auth)
	switch {
	case isMember && login.isLockedOut:
		return members.UsersLoadingReply
	case isMember || login.isMember && !p.isLoading() || p.group.Authenticate(auth):
		login.isAuthenticated, login.isMember = true, login.isMember || isMember
		return resp.OK()
	case p.isLoading():
		return members.UsersLoadingReply
	}
	return p.group.Lifecycle.RefuseLogin(auth)
}

// close closes all connections and frees the ports.
func (p *earlyPort) close() {
	for _, l := range p.listeners {
		l.Close()
	}
	p.mu.Lock()
	for entry := p.conns.Front(); entry != nil; entry = entry.Next() {
		stopReading(entry.Value.(net.Conn))
	}
	p.isClosed = true
	p.mu.Unlock()
	p.done.Wait()
}
