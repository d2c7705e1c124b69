// Package peers reaches the connections of the other members of a group. It sends RAFT MEMBER-CALL
// to their client ports.
//
// # Goroutines
//
//   - Call starts one per member, and waits for them. That of a lost member ends with the timeout.
//   - Redirect starts one per member that gets invalidations. It exits when its link fails or has
//     no receivers left, or when the context is done.
package peers

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/internal/pool"
)

const (
	// CallTimeMax is how long a member may delay a command before it is left out.
	CallTimeMax = 900 * time.Millisecond

	connsPerMemberMax = 8       // further calls wait, since each connection counts toward maxclients
	replyBytesMax     = 1 << 30 // CLIENT LIST of three million clients
)

// errNoSuchClient is the reply to CLIENT KILL with an address, at each member but one.
const errNoSuchClient = client.ErrorReply("ERR No such client")

// Member is another member of the group.
type Member struct {
	NodeID  uint64
	Address string // of its client port
}

// Options are what a Client needs from its node.
type Options struct {
	Context   context.Context
	Others    func() []Member // in the order of their IDs; the slice is the caller's
	Dial      func(ctx context.Context, address string) (*client.Conn, error)
	OnLeftOut func(m Member, err error) // called when a member that had answered, or is new, is left out of a call
	IsLost    func(node uint64) bool    // whether a member has been silent for seconds; may be nil
}

// Client calls the other members. Any goroutine may use it.
type Client struct {
	Options

	mu    sync.Mutex
	pools map[Member]*connPool
	links map[Member]*link
}

type connPool struct {
	busy chan struct{} // has an element for each call in progress
	idle chan *client.Conn

	isFailing atomic.Bool // the last call has failed
}

// New returns a Client without connections.
func New(o Options) *Client {
	c := &Client{Options: o, pools: map[Member]*connPool{}, links: map[Member]*link{}}
	context.AfterFunc(o.Context, func() { c.Prune(nil) })
	return c
}

// Owners returns the other members that may own one of the IDs.
func (c *Client) Owners(ids ...uint64) []Member {
	return slices.DeleteFunc(c.Others(), func(m Member) bool {
		return !slices.ContainsFunc(ids, func(id uint64) bool { return MayOwn(m.NodeID, id) })
	})
}

// Call sends a request to members, at most once to each, and returns the texts of their replies. It
// leaves out those that reply with an error, or not within the timeout.
//
// It does not wait for a lost member that has failed the last call too. That member still gets the
// request, since it may have returned just now.
func (c *Client) Call(members []Member, timeout time.Duration, request ...string) (texts []string) {
	var awaited []Member
	for _, m := range members {
		if p := c.poolOf(m); !p.isFailing.Load() || c.IsLost == nil || !c.IsLost(m.NodeID) {
			awaited = append(awaited, m)
		} else if len(p.busy) < connsPerMemberMax {
			go c.callAll([]Member{m}, timeout, request)
		}
	}
	return c.callAll(awaited, timeout, request)
}

func (c *Client) callAll(members []Member, timeout time.Duration, request []string) (texts []string) {
	ctx, cancel := context.WithTimeout(c.Context, timeout)
	defer cancel()
	replies, errs := make([]client.Reply, len(members)), make([]error, len(members))
	var calls pool.Group
	for i, m := range members {
		calls.Go(func() { replies[i], errs[i] = c.call(ctx, m, request) })
	}
	calls.Wait()
	for i, reply := range replies {
		if errs[i] == nil {
			texts = append(texts, reply.Text)
		}
		isFailing := errs[i] != nil && !errors.Is(errs[i], errNoSuchClient)
		if !c.poolOf(members[i]).isFailing.Swap(isFailing) && isFailing && c.OnLeftOut != nil {
			c.OnLeftOut(members[i], errs[i])
		}
	}
	return texts
}

func (c *Client) call(ctx context.Context, m Member, request []string) (client.Reply, error) {
	p := c.poolOf(m)
	select {
	case p.busy <- struct{}{}:
		defer func() { <-p.busy }()
	case <-ctx.Done():
		return client.Reply{}, ctx.Err()
	}
	conn, err := c.connect(ctx, m, p)
	if err != nil {
		return client.Reply{}, err
	}
	conn.SetReplyLimit(replyBytesMax)
	reply, err := send(ctx, conn, m, request)
	if err != nil || c.Context.Err() != nil {
		conn.Close()
	} else {
		p.idle <- conn
	}
	return reply, err
}

// Stream sends a request on a connection of its own, and calls onAccepted at the reply. It passes
// the strings that follow to take, until the connection or ctx ends.
func (c *Client) Stream(ctx context.Context, m Member, verb string, onAccepted func(), take func(string)) {
	startCtx, cancel := context.WithTimeout(ctx, LinkSilenceMax)
	defer cancel()
	conn, err := c.Dial(startCtx, m.Address)
	if err != nil {
		return
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	conn.SetReplyLimit(replyBytesMax)
	if _, err := send(startCtx, conn, m, []string{verb}); err != nil || conn.ClearDeadline() != nil {
		return
	}
	onAccepted()
	for reply, err := conn.Receive(); err == nil; reply, err = conn.Receive() {
		take(reply.Text)
	}
}

// connect returns a connection that works. The member may have closed an idle one, and most
// requests cannot be repeated, so it sends an empty request first.
func (c *Client) connect(ctx context.Context, m Member, p *connPool) (*client.Conn, error) {
	select {
	case conn := <-p.idle:
		if _, err := send(ctx, conn, m, nil); err == nil {
			return conn, nil
		}
		conn.Close()
	default:
	}
	return c.Dial(ctx, m.Address)
}

// send names the member in the request, since another node may have taken over its address. ctx
// must have a deadline.
func send(ctx context.Context, conn *client.Conn, m Member, request []string) (client.Reply, error) {
	deadline, _ := ctx.Deadline()
	return conn.Do(time.Until(deadline), append([]string{"RAFT", "MEMBER-CALL", strconv.FormatUint(m.NodeID, 10)}, request...)...)
}

func (c *Client) poolOf(m Member) *connPool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pools[m] == nil {
		c.pools[m] = &connPool{busy: make(chan struct{}, connsPerMemberMax), idle: make(chan *client.Conn, connsPerMemberMax)}
	}
	return c.pools[m]
}

// Prune closes the idle connections to former members and addresses.
func (c *Client) Prune(except []Member) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for m, p := range c.pools {
		if slices.Contains(except, m) {
			continue
		}
		for range connsPerMemberMax {
			select {
			case conn := <-p.idle:
				conn.Close()
			default:
			}
		}
		if len(p.busy) == 0 {
			delete(c.pools, m)
		}
	}
}
