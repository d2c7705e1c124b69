package members

import (
	"errors"
	"net"
	"strings"
	"sync"

	"github.com/redoubt-db/redoubt/resp"
)

// bootstrapListener serves the client port while a node waits for the other nodes of its
// initial-cluster. The node has no data and no Raft yet, so it only answers other nodes.
type bootstrapListener struct {
	authenticate  func(auth [][]byte) bool
	handleCommand func(args [][]byte) resp.Value // answers the commands of authenticated connections
	listeners     []net.Listener
	done          sync.WaitGroup

	mu    sync.Mutex
	conns map[net.Conn]bool // nil once it is closed
}

const (
	bootstrapReadBytes  = 4 << 10 // bytes that are read at a time
	bootstrapCommandMax = 1 << 20 // bytes of one command
)

// LoadingReply answers commands that need the data before it is available: while the log is
// replayed, and while startup waits for other nodes.
var LoadingReply = resp.Error("LOADING Redoubt is replaying its log or waiting for a quorum of its cluster")

func (g *Group) openBootstrapListener(reply func(args [][]byte) resp.Value) (*bootstrapListener, error) {
	a := &bootstrapListener{authenticate: g.Authenticate, handleCommand: reply, conns: map[net.Conn]bool{}}
	var err error
	if a.listeners, err = g.ListenForBootstrap(); err != nil {
		return nil, err
	}
	for _, l := range a.listeners {
		a.done.Go(func() { a.accept(l) })
	}
	return a, nil
}

func (a *bootstrapListener) accept(l net.Listener) {
	for {
		c, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err == nil && a.addConn(c) {
			a.done.Go(func() { a.serve(c) })
		}
	}
}

func (a *bootstrapListener) addConn(c net.Conn) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.conns == nil {
		c.Close()
		return false
	}
	a.conns[c] = true
	return true
}

func (a *bootstrapListener) serve(c net.Conn) {
	defer func() {
		a.mu.Lock()
		delete(a.conns, c)
		a.mu.Unlock()
		c.Close()
	}()
	var in resp.Reader
	var limits resp.Limits
	var buf []byte
	authenticated := a.authenticate(nil)
	piece := make([]byte, bootstrapReadBytes)
	for {
		n, err := c.Read(piece)
		if err != nil || len(buf)+n > bootstrapCommandMax {
			return
		}
		buf = append(buf, piece[:n]...)
		for len(buf) > 0 {
			args, used, err := in.Next(buf, &limits, authenticated)
			if err != nil {
				return
			}
			if used == 0 {
				break
			}
			reply := a.answer(args, &authenticated)
			buf = buf[used:]
			if _, err := c.Write(reply.Append(nil, resp.RESP2)); err != nil {
				return
			}
		}
	}
}

func (a *bootstrapListener) answer(args [][]byte, authenticated *bool) resp.Value {
	switch {
	case len(args) >= 2 && strings.EqualFold(string(args[0]), "AUTH"):
		*authenticated = *authenticated || a.authenticate(args[1:])
		if !*authenticated {
			return resp.Error("WRONGPASS invalid username-password pair or user is disabled.")
		}
		return resp.OK()
	case !*authenticated:
		return resp.Error("NOAUTH Authentication required.")
	}
	return a.handleCommand(args)
}

// isRaft reports whether a command is RAFT with the given subcommand.
func isRaft(args [][]byte, sub string) bool {
	return len(args) >= 2 && strings.EqualFold(string(args[0]), "RAFT") && strings.EqualFold(string(args[1]), sub)
}

// close closes all connections and frees the port.
func (a *bootstrapListener) close() {
	for _, l := range a.listeners {
		l.Close()
	}
	a.mu.Lock()
	for c := range a.conns {
		c.Close()
	}
	a.conns = nil
	a.mu.Unlock()
	a.done.Wait()
}
