package server

import (
	"bytes"
	"container/list"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/clients/early"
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
//
// The commands that Redis runs while it loads wait instead, and package clients gets them with
// their connection. clients/startup_wait.go has the rules.

const (
	earlyReadBytes    = 4 << 10                // that are read at a time
	earlyInputMax     = 1 << 20                // bytes of the commands that have no reply yet
	earlyLastReplyMax = 100 * time.Millisecond // for which closing waits to send a reply
	earlyAcceptPause  = 50 * time.Millisecond  // after an error, such as a lack of descriptors
)

type earlyPort struct {
	group           *members.Group
	waitsForStartup func(args [][]byte) bool // see early.Sessions
	listeners       []earlyListener
	openedAt        time.Time
	done            sync.WaitGroup

	// slots has an element for each open connection. When it is full, the oldest connection gives
	// way: other nodes ask over new connections, so idle clients cannot keep them out.
	slots chan struct{}

	mu       sync.Mutex
	conns    list.List // of *earlyConn, oldest first; without those that are being closed
	isClosed bool
	intact   []*early.Client // for handOver
}

type earlyListener struct {
	net.Listener
	tlsConfig func() *tls.Config // nil without TLS
}

type earlyConn struct {
	*early.Client
	isStopped, isEvicted atomic.Bool

	// These belong to its goroutine.
	login        earlyLogin
	reader       resp.Reader
	waitingSince time.Time // of the first command of Input; zero unless that waits
	hasReplied   bool
	isRefused    bool // a command that should have waited has got LOADING
	hasQuit      bool
}

// earlyLogin is what a connection has proved. No permissions are known yet, so only masterauth
// shows that it is a member's.
type earlyLogin struct {
	isAuthenticated, isMember bool
	hasNamedUser              bool // by its certificate; only the group knows whether that user exists
	isLockedOut               bool // it lacks the certificate that a member needs
	claimsToBeNode            bool // it has tried the key of a group or a cluster
}

func serveEarly(g *members.Group, waitsForStartup func([][]byte) bool, listeners []earlyListener, connsMax int64) *earlyPort {
	p := &earlyPort{group: g, waitsForStartup: waitsForStartup, listeners: listeners, openedAt: time.Now(),
		slots: make(chan struct{}, connsMax)}
	for _, l := range listeners {
		p.done.Go(func() { p.accept(l) })
	}
	return p
}

func (p *earlyPort) accept(l earlyListener) {
	for {
		socket, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			time.Sleep(earlyAcceptPause)
			continue
		}
		var config *tls.Config
		if l.tlsConfig != nil {
			config = l.tlsConfig()
		}
		c := &earlyConn{Client: early.NewClient(socket, config)}
		entry := p.addConn(c)
		p.slots <- struct{}{}
		p.done.Go(func() {
			goesOn := p.serve(c) && !c.isEvicted.Load() && !c.isRefused
			p.mu.Lock()
			if p.conns.Remove(entry); goesOn { // Remove does nothing if addConn has removed it
				p.intact = append(p.intact, c.Client)
			}
			p.mu.Unlock()
			if !goesOn {
				p.closeConn(c)
			}
			<-p.slots
		})
	}
}

// addConn makes sure that a slot is free, or will be soon.
func (p *earlyPort) addConn(c *earlyConn) *list.Element {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isClosed {
		c.stopReading()
	}
	if p.conns.Len() == cap(p.slots) {
		oldest := p.conns.Remove(p.conns.Front()).(*earlyConn)
		oldest.isEvicted.Store(true)
		oldest.stopReading()
	}
	return p.conns.PushBack(c)
}

// closeConn sends no error to a command that waits, since more clients retry after a mere close.
func (p *earlyPort) closeConn(c *earlyConn) {
	if !c.hasReplied && c.waitingSince.IsZero() && p.isLoading() {
		_, _ = c.Conn.Write(members.DataLoadingReply.Append(nil, resp.RESP2))
	}
	c.Conn.Close()
}

// stopReading makes serve return after its last reply.
func (c *earlyConn) stopReading() {
	c.isStopped.Store(true)
	_ = c.Conn.SetWriteDeadline(time.Now().Add(earlyLastReplyMax))
	_ = c.Conn.SetReadDeadline(time.Now())
}

func (p *earlyPort) isLoading() bool { return !p.group.State.Has(nodestate.AwaitingGroup) }

// serve reports whether it has returned only because of stopReading.
func (p *earlyPort) serve(c *earlyConn) (isIntact bool) {
	view, login := p.group.Conf.View(), &c.login
	peer, _ := c.Conn.RemoteAddr().(*net.TCPAddr)
	isAdmitted := !view.Bool("protected-mode") || peer != nil && peer.IP.IsLoopback()
	login.isAuthenticated = p.group.Authenticate(nil)
	login.isMember = login.isAuthenticated && isAdmitted && view.JoinLogin().Password == ""
	piece := make([]byte, earlyReadBytes)
	for {
		var retryAt time.Time
		if !c.waitingSince.IsZero() {
			retryAt = time.Now().Add(early.RetryInterval)
		}
		if _ = c.Conn.SetReadDeadline(retryAt); c.isStopped.Load() { // in this order, or it might undo stopReading
			return true
		}
		n, err := c.Conn.Read(piece)
		if c.Input = append(c.Input, piece[:n]...); len(c.Input) > earlyInputMax {
			return false
		}
		if n > 0 {
			secure := tlsconf.StateOf(c.Conn.Conn)
			login.hasNamedUser = tlsconf.UserNames(view, secure) != nil
			login.isLockedOut = view.Bool("tls-cluster") && view.String("tls-revoked-keys") != "" && len(secure.VerifiedChains) == 0
		}
		hasEnded := err != nil && !errors.Is(err, os.ErrDeadlineExceeded)
		if !p.answerInput(c, hasEnded) || hasEnded {
			return false
		}
	}
}

// answerInput answers the commands up to one that waits or is incomplete. It reports whether the
// connection stays open.
func (p *earlyPort) answerInput(c *earlyConn, hasEnded bool) bool {
	for len(c.Input) > 0 && !c.hasQuit {
		args, used, err := c.reader.Next(c.Input, &resp.Limits{}, c.login.isAuthenticated || c.login.hasNamedUser || p.isLoading())
		if err != nil || used == 0 {
			return err == nil
		}
		if len(args) > 0 {
			reply := p.answerOrWait(c, args, hasEnded)
			if reply.IsNone() {
				return true
			}
			if !reply.IsError() && strings.EqualFold(string(args[0]), "AUTH") {
				c.Login = bytes.Clone(c.Input[:used])
			}
			c.hasReplied, c.waitingSince = true, time.Time{}
			if _, err := c.Conn.Write(reply.Append(nil, resp.RESP2)); err != nil {
				return false
			}
		}
		c.Input = c.Input[used:]
	}
	return !c.hasQuit
}

// answerOrWait returns None if the command waits.
func (p *earlyPort) answerOrWait(c *earlyConn, args [][]byte, hasEnded bool) resp.Value {
	if c.hasQuit = strings.EqualFold(string(args[0]), "QUIT"); c.hasQuit {
		return resp.OK()
	}
	reply := p.answer(args, &c.login)
	if !reply.IsError() || !bytes.HasPrefix(reply.Text(), []byte("LOADING")) || !p.waitsForStartup(args) {
		return reply
	}
	if c.waitingSince.IsZero() {
		c.waitingSince = time.Now()
	}
	mayWait := !hasEnded && !c.isRefused && !c.login.claimsToBeNode && (p.isLoading() || time.Since(p.openedAt) < early.Patience)
	switch isInfo := early.AsksWhetherLoading(args); {
	case mayWait && (!isInfo || time.Since(c.waitingSince) < early.InfoPatience):
		return resp.None
	case isInfo:
		return early.LoadingInfo
	}
	c.isRefused = true
	return reply
}

func (p *earlyPort) answer(args [][]byte, login *earlyLogin) resp.Value {
	is := func(i int, word string) bool { return len(args) > i && strings.EqualFold(string(args[i]), word) }
	lifecycle, isHello := p.group.Lifecycle, is(0, "RAFT") && is(1, "HELLO")
	switch {
	case is(0, "AUTH") && len(args) >= 2:
		return p.logIn(args[1:], login)
	case p.isLoading():
		return members.DataLoadingReply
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
	login.claimsToBeNode = login.claimsToBeNode || len(auth) == 2 && bytes.HasPrefix(auth[0], []byte(" "))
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

// handOver frees the ports, and returns the connections that can go on.
func (p *earlyPort) handOver() (intact []*early.Client) {
	for _, l := range p.listeners {
		l.Close()
	}
	p.mu.Lock()
	for entry := p.conns.Front(); entry != nil; entry = entry.Next() {
		entry.Value.(*earlyConn).stopReading()
	}
	p.isClosed = true
	p.mu.Unlock()
	p.done.Wait()
	intact, p.intact = p.intact, nil
	return intact
}

// close closes all connections and frees the ports.
func (p *earlyPort) close() { closeEarlyClients(p.handOver()) }

func closeEarlyClients(list []*early.Client) {
	for _, c := range list {
		c.Conn.Close()
	}
}
