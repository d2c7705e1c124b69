package members

import (
	"cmp"
	"container/list"
	"errors"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/conf/tlsconf"
	"github.com/redoubt-db/redoubt/resp"
)

// bootstrapListener serves the client port while a node waits before it opens its files. It has no
// data and no Raft yet, so it only answers other nodes.
type bootstrapListener struct {
	authenticate    func(auth [][]byte) bool
	isMemberLogin   func(auth [][]byte) bool
	refuseLogin     func(auth [][]byte) resp.Value
	isOpenTo        func(net.Addr) bool                           // whether a peer counts as a member without a login
	namesUser       func(net.Conn) bool                           // whether the certificate of a connection offers a user
	isLockedOut     func(net.Conn) bool                           // whether it lacks the certificate that a member needs
	handleCommand   func(args [][]byte, isMember bool) resp.Value // answers the commands of authenticated connections
	anonymousReport func(args [][]byte) resp.Value                // see Lifecycle.AnonymousReport; may be nil
	closingReply    []byte                                        // for a connection that would end without any reply
	listeners       []net.Listener
	done            sync.WaitGroup

	// slots has an element for each open connection. When it is full, the oldest connection gives
	// way: other nodes ask over new connections, so idle clients cannot keep them out.
	slots chan struct{}

	mu       sync.Mutex
	conns    list.List // of net.Conn, oldest first; without those that are being closed
	isClosed bool
}

// bootstrapLogin is what a connection has proved. The listener knows no permissions, so only
// masterauth shows that it is a member's.
type bootstrapLogin struct {
	isAuthenticated, isMember bool
	hasNamedUser              bool // by its certificate; only the group knows whether that user exists
	isLockedOut               bool // see bootstrapListener
}

const (
	bootstrapReadBytes  = 4 << 10 // bytes that are read at a time
	bootstrapCommandMax = 1 << 20 // bytes of one command

	bootstrapLastReplyMax = 100 * time.Millisecond // for which closing waits to send a reply
	bootstrapAcceptPause  = 50 * time.Millisecond  // after an error, such as a lack of descriptors

	bootstrapConnsDefault = 10000 // see Options.BootstrapConnsMax
)

// LoadingReply answers commands that need the data before it is available: while the log is
// replayed, and while startup waits for other nodes.
var LoadingReply = resp.Error("LOADING Redoubt is replaying its log or waiting for a quorum of its cluster")

// UsersLoadingReply answers a login that fails while the node may still lack users of its group.
var UsersLoadingReply = resp.Error("LOADING Redoubt does not know this user or password, but has not loaded all users yet")

var dataLoadingReply = resp.Error("LOADING Redoubt is loading its data")

var wrongPasswordReply = resp.Error("WRONGPASS invalid username-password pair or user is disabled.")

func (g *Group) openBootstrapListener(reply func(args [][]byte, isMember bool) resp.Value) (*bootstrapListener, error) {
	a := &bootstrapListener{authenticate: g.Authenticate, isMemberLogin: g.Lifecycle.isMemberLogin, handleCommand: reply,
		refuseLogin: g.Lifecycle.refuseLogin, anonymousReport: g.Lifecycle.AnonymousReport}
	a.isOpenTo = func(peer net.Addr) bool {
		tcp, _ := peer.(*net.TCPAddr)
		return g.Conf.View().JoinLogin().Password == "" && g.Authenticate(nil) &&
			(!g.Conf.Bool("protected-mode") || tcp != nil && tcp.IP.IsLoopback())
	}
	a.namesUser = func(c net.Conn) bool { return tlsconf.UserNames(g.Conf.View(), tlsconf.StateOf(c)) != nil }
	a.isLockedOut = func(c net.Conn) bool {
		return g.Conf.Bool("tls-cluster") && g.Conf.String("tls-revoked-keys") != "" && len(tlsconf.StateOf(c).VerifiedChains) == 0
	}
	listeners, err := g.ListenForBootstrap()
	if err != nil {
		return nil, err
	}
	a.start(listeners, g.BootstrapConnsMax)
	return a, nil
}

// AnswerLoading answers all commands at some listeners with LOADING, apart from a valid login,
// until closeAll is called. A connection that has had no reply by then gets LOADING too.
func (g *Group) AnswerLoading(listeners []net.Listener) (closeAll func()) {
	b := &bootstrapListener{
		authenticate:  func(auth [][]byte) bool { return len(auth) == 0 || g.Authenticate(auth) }, // LOADING needs no login
		isMemberLogin: g.Lifecycle.isMemberLogin,
		refuseLogin:   func([][]byte) resp.Value { return UsersLoadingReply },
		isOpenTo:      func(net.Addr) bool { return false },
		namesUser:     func(net.Conn) bool { return false },
		isLockedOut:   func(net.Conn) bool { return false },
		handleCommand: func([][]byte, bool) resp.Value { return dataLoadingReply },
		closingReply:  dataLoadingReply.Append(nil, resp.RESP2),
	}
	b.start(listeners, g.BootstrapConnsMax)
	return b.close
}

func (b *bootstrapListener) start(listeners []net.Listener, connsMax int) {
	b.listeners = listeners
	b.slots = make(chan struct{}, cmp.Or(connsMax, bootstrapConnsDefault))
	for _, l := range listeners {
		b.done.Go(func() { b.accept(l) })
	}
}

func (b *bootstrapListener) accept(l net.Listener) {
	for {
		c, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			time.Sleep(bootstrapAcceptPause)
			continue
		}
		entry := b.addConn(c)
		b.slots <- struct{}{}
		b.done.Go(func() {
			b.serve(c)
			b.removeConn(entry)
			c.Close()
			<-b.slots
		})
	}
}

// addConn makes sure that a slot is free, or will be soon.
func (b *bootstrapListener) addConn(c net.Conn) *list.Element {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.isClosed {
		stopReading(c)
	}
	if b.conns.Len() == cap(b.slots) {
		stopReading(b.conns.Remove(b.conns.Front()).(net.Conn))
	}
	return b.conns.PushBack(c)
}

func (b *bootstrapListener) removeConn(entry *list.Element) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.conns.Remove(entry) // does nothing if addConn has removed it
}

// stopReading makes serve return after its last reply.
func stopReading(c net.Conn) {
	_ = c.SetWriteDeadline(time.Now().Add(bootstrapLastReplyMax))
	_ = c.SetReadDeadline(time.Now())
}

func (b *bootstrapListener) serve(c net.Conn) {
	closingReply := b.closingReply
	defer func() {
		if closingReply != nil {
			_, _ = c.Write(closingReply)
		}
	}()
	var in resp.Reader
	var limits resp.Limits
	var buf []byte
	login := bootstrapLogin{isAuthenticated: b.authenticate(nil), isMember: b.isOpenTo(c.RemoteAddr())}
	piece := make([]byte, bootstrapReadBytes)
	for {
		n, err := c.Read(piece)
		if err != nil || len(buf)+n > bootstrapCommandMax {
			return
		}
		buf = append(buf, piece[:n]...)
		login.hasNamedUser, login.isLockedOut = b.namesUser(c), b.isLockedOut(c)
		for len(buf) > 0 {
			args, used, err := in.Next(buf, &limits, login.isAuthenticated || login.hasNamedUser)
			if err != nil {
				return
			}
			if used == 0 {
				break
			}
			reply := b.answer(args, &login)
			buf = buf[used:]
			closingReply = nil
			if _, err := c.Write(reply.Append(nil, resp.RESP2)); err != nil {
				return
			}
		}
	}
}

func (b *bootstrapListener) answer(args [][]byte, login *bootstrapLogin) resp.Value {
	if isRaft(args, "HELLO") && b.anonymousReport != nil {
		if report := b.anonymousReport(args[2:]); !report.IsNone() {
			return report
		}
	}
	switch isAuth := len(args) >= 2 && strings.EqualFold(string(args[0]), "AUTH"); {
	case isAuth && login.isLockedOut && b.isMemberLogin(args[1:]):
		return UsersLoadingReply
	case isAuth:
		login.isMember = login.isMember || b.isMemberLogin(args[1:])
		isValid := login.isMember || b.authenticate(args[1:])
		if login.isAuthenticated = login.isAuthenticated || isValid; !isValid {
			return b.refuseLogin(args[1:])
		}
		return resp.OK()
	case len(args) >= 5 && strings.EqualFold(string(args[0]), "HELLO") && !login.isAuthenticated: // it has AUTH
		return LoadingReply
	case !login.isAuthenticated && login.hasNamedUser && !isRaft(args, "HELLO"):
		return LoadingReply
	case !login.isAuthenticated:
		return resp.Error("NOAUTH Authentication required.")
	}
	return b.handleCommand(args, login.isMember)
}

// isRaft reports whether a command is RAFT with the given subcommand.
func isRaft(args [][]byte, sub string) bool {
	return len(args) >= 2 && strings.EqualFold(string(args[0]), "RAFT") && strings.EqualFold(string(args[1]), sub)
}

// close closes all connections and frees the port.
func (b *bootstrapListener) close() {
	for _, l := range b.listeners {
		l.Close()
	}
	b.mu.Lock()
	for entry := b.conns.Front(); entry != nil; entry = entry.Next() {
		stopReading(entry.Value.(net.Conn))
	}
	b.isClosed = true
	b.mu.Unlock()
	b.done.Wait()
}
