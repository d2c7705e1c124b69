package shards

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// simConn is a connection on which requests and replies alternate. As with TCP, a lost message
// leaves it silent, and it breaks some time later.
type simConn struct {
	net.Conn // nil: this package needs only the methods below
	name     string
	from, to *simProcess
	caller   ForwardedClientState

	replies  chan []byte
	unread   bytes.Reader
	deadline time.Time
	slack    time.Duration // after the deadline, so that it does not coincide with another timer
	broken   chan struct{}
	reset    func()
}

func (p *simProcess) connect(_ context.Context, address string) (net.Conn, error) {
	c := &simConn{from: p, replies: make(chan []byte, 1), broken: make(chan struct{})}
	c.reset = sync.OnceFunc(func() { close(c.broken) })
	if !p.await("connect to "+address, func(resume func()) {
		to := p.nodes[slices.IndexFunc(p.nodes, func(n *simNode) bool { return n.address == address })].process
		if !to.isDead() && !p.OneIn(p.lossOneIn) {
			p.lastConnection++
			c.name, c.to = fmt.Sprint("connection ", p.lastConnection), to
			to.conns = append(to.conns, c)
		}
		p.After(p.Around(p.latency), resume)
	}) || c.to == nil {
		return nil, syscall.ECONNREFUSED
	}
	return c, nil
}

func (c *simConn) Close() error {
	c.reset()
	return nil
}

func (c *simConn) SetDeadline(t time.Time) error {
	c.deadline = t
	return nil
}

func (c *simConn) isBroken() bool {
	select {
	case <-c.broken:
		return true
	default:
		return false
	}
}

func (c *simConn) Read(b []byte) (int, error) {
	if c.unread.Len() == 0 {
		var timeout <-chan time.Time
		if !c.deadline.IsZero() {
			timeout = time.After(time.Until(c.deadline) + c.slack)
		}
		select {
		case reply := <-c.replies:
			c.unread.Reset(reply)
		case <-timeout:
			return 0, os.ErrDeadlineExceeded
		case <-c.broken:
			return 0, syscall.ECONNRESET
		}
	}
	return c.unread.Read(b)
}

func (c *simConn) Write(b []byte) (int, error) {
	request := bytes.Clone(b)
	if c.isBroken() || !c.from.await(c.name, func(resume func()) {
		resume()
		c.slack = c.from.Around(time.Millisecond)
		c.transmit("request", request, func() {
			var reply []byte
			c.to.spawn(c.name, func() { reply = c.serve(request) }, func() {
				c.transmit("reply", request, func() { c.replies <- reply })
			})
		})
	}) {
		return 0, syscall.EPIPE
	}
	return len(b), nil
}

// transmit sends a request or its reply. It may arrive after the caller has given up.
func (c *simConn) transmit(what string, request []byte, arrive func()) {
	s := c.from.simCluster
	s.Record(request)
	if !s.OneIn(s.lossOneIn) {
		s.After(s.delay(), arrive)
		return
	}
	args, _, _ := new(resp.Reader).Next(request, &resp.Limits{}, true)
	s.Notef("%s calls %s with %s: the %s is lost", c.from.address, c.to.address, args[:min(3, len(args))], what)
	if what == "reply" && string(args[0]) == "APPEND" {
		s.Reach("the reply to a forwarded write is lost")
	}
	s.After(s.faultDuration(), c.reset)
}

// serve stands in for packages clients and server. It leaves out their early check of the slot,
// since only that of the state machine keeps two shards from serving it.
func (c *simConn) serve(request []byte) (replies []byte) {
	if reply := c.to.scriptedReply(request); !reply.IsNone() {
		return reply.Encode(resp.RESP2)
	}
	var queued []sm.MultiCommand // not nil after MULTI
	for p := c.to; len(request) > 0; {
		args, n, err := new(resp.Reader).Next(request, &resp.Limits{}, true)
		if err != nil || n == 0 {
			panic(fmt.Sprintf("incomplete request %q: %v", request, err))
		}
		request = request[n:]
		reply := resp.OK()
		switch name := string(args[0]); {
		case name == "AUTH":
		case name == "RAFT" && string(args[2]) == "AS":
			if err := json.Unmarshal(args[3], &c.caller); err != nil {
				reply = ErrorReply(err)
			}
		case name == "RAFT":
			reply = p.cluster.HandleCall(string(args[2]), args[3])
		case name == "MULTI":
			queued = []sm.MultiCommand{}
		case name == "EXEC":
			reply = resp.Raw(p.propose(sm.AppendMulti(nil, nil, queued)))
		case queued != nil:
			queued, reply = append(queued, sm.MultiCommand{Args: args}), resp.Raw([]byte("+QUEUED\r\n"))
		case name != "GET":
			reply = resp.Raw(p.propose(sm.AppendCommand(nil, 0, args)))
		case c.caller.Stale || p.AwaitReadIndex() == nil:
			reply = resp.Raw(simulate.Read(p.machine, simCommands, args))
		default:
			reply = commit.NoQuorum
		}
		replies = reply.Append(replies, resp.RESP2)
	}
	return replies
}
