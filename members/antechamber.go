package members

import (
	"errors"
	"net"
	"strings"
	"sync"

	"github.com/redoubt-db/redoubt/resp"
)

// antechamber serves the client port while a node waits for the others of its initial-cluster. The node has no data and no Raft yet, so it only answers other nodes.
type antechamber struct {
	admits    func(auth [][]byte) bool
	reply     func(args [][]byte) resp.Value // to commands of users
	listeners []net.Listener
	done      sync.WaitGroup

	mu    sync.Mutex
	conns map[net.Conn]bool // nil once it is closed
}

const (
	antechamberPiece = 4 << 10 // bytes that are read at a time
	antechamberMax   = 1 << 20 // bytes of one command
)

// LoadingReply answers commands that need the data before they are there: while the log is replayed, and while a start waits for other nodes.
var LoadingReply = resp.Error("LOADING Redoubt is replaying its log or waiting for a quorum of its cluster")

func (g *Group) openAntechamber(reply func(args [][]byte) resp.Value) (*antechamber, error) {
	a := &antechamber{admits: g.Admits, reply: reply, conns: map[net.Conn]bool{}}
	var err error
	if a.listeners, err = g.Listen(); err != nil {
		return nil, err
	}
	for _, l := range a.listeners {
		a.done.Go(func() { a.accept(l) })
	}
	return a, nil
}

func (a *antechamber) accept(l net.Listener) {
	for {
		c, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err == nil && a.enter(c) {
			a.done.Go(func() { a.serve(c) })
		}
	}
}

func (a *antechamber) enter(c net.Conn) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.conns == nil {
		c.Close()
		return false
	}
	a.conns[c] = true
	return true
}

func (a *antechamber) serve(c net.Conn) {
	defer func() {
		a.mu.Lock()
		delete(a.conns, c)
		a.mu.Unlock()
		c.Close()
	}()
	var in resp.Reader
	var limits resp.Limits
	var buf []byte
	known := a.admits(nil)
	piece := make([]byte, antechamberPiece)
	for {
		n, err := c.Read(piece)
		if err != nil || len(buf)+n > antechamberMax {
			return
		}
		buf = append(buf, piece[:n]...)
		for len(buf) > 0 {
			args, used, err := in.Next(buf, &limits, known)
			if err != nil {
				return
			}
			if used == 0 {
				break
			}
			reply := a.answer(args, &known)
			buf = buf[used:]
			if _, err := c.Write(reply.Append(nil, resp.RESP2)); err != nil {
				return
			}
		}
	}
}

func (a *antechamber) answer(args [][]byte, known *bool) resp.Value {
	switch {
	case len(args) >= 2 && strings.EqualFold(string(args[0]), "AUTH"):
		*known = *known || a.admits(args[1:])
		if !*known {
			return resp.Error("WRONGPASS invalid username-password pair or user is disabled.")
		}
		return resp.OK()
	case !*known:
		return resp.Error("NOAUTH Authentication required.")
	}
	return a.reply(args)
}

// isRaft tells whether a command is RAFT with a subcommand.
func isRaft(args [][]byte, sub string) bool {
	return len(args) >= 2 && strings.EqualFold(string(args[0]), "RAFT") && strings.EqualFold(string(args[1]), sub)
}

// close ends it and frees the port.
func (a *antechamber) close() {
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
