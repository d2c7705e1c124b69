package chaos

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const replyMax = 12 * time.Second // longer than write-timeout and any pause

// outcome is a client's knowledge about a request.
type outcome int

const (
	done    outcome = iota + 1 // it took effect, between request and reply
	applied                    // so did this one, but its reply was lost: -APPLIED
	refused                    // it did not take effect, and will not
	unknown                    // it may have taken effect, and may do so later
)

func (o outcome) String() string { return [...]string{"", "done", "applied", "refused", "unknown"}[o] }

// client has one connection at a time to one node.
type client struct {
	id    int
	node  *cluster.Node
	rng   *rand.Rand
	first []string // is sent first on each connection, such as READONLY
	conn  *wire.Conn
	conns int  // connections so far
	moved bool // it has got MOVED

	unexpected error // the last one that no fault explains: see checkErrors

	onPush func(wire.Reply) // gets the messages of RESP3 that come before a reply
}

// do sends commands at once and returns the last one's reply. The commands before it may fail only
// if it fails too.
func (c *client) do(commands ...[]string) (wire.Reply, outcome) {
	if c.conn == nil {
		conn, err := wire.Dial(c.node.Addr(), time.Second)
		if err != nil {
			return wire.Reply{}, refused
		}
		c.conn = conn
		c.conns++
		if c.first != nil {
			commands = append([][]string{c.first}, commands...)
		}
	}
	c.conn.Deadline(time.Now().Add(c.replyTimeout()))
	for _, args := range commands {
		c.conn.Append(args...)
	}
	if err := c.conn.Flush(); err != nil {
		return c.lost()
	}
	var last wire.Reply
	result := done
	for _, args := range commands {
		r, err := c.conn.Read()
		for ; err == nil && r.Kind == '>'; r, err = c.conn.Read() {
			c.onPush(r)
		}
		if err != nil {
			return c.lost()
		}
		if r.Err() != nil {
			if result == done && !isExpectedError(args[0], r.Text) { // later errors may follow from the first
				c.unexpected = fmt.Errorf("%s, for %q", r.Text, args)
			}
			result = max(result, errorOutcome(r.Text))
			c.moved = c.moved || strings.HasPrefix(r.Text, "MOVED")
		}
		last = r
	}
	return last, result
}

func (c *client) lost() (wire.Reply, outcome) {
	c.close()
	return wire.Reply{}, unknown
}

func (c *client) close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// errorOutcome reads the error of a write that was not acknowledged. Other errors concern the
// commands themselves. Commands here cause none, except for leases that have ended.
func errorOutcome(text string) outcome {
	if strings.HasPrefix(text, "APPLIED") {
		return applied
	}
	for _, sure := range []string{"NOQUORUM", "LOADING", "BUSY", "NOSPACE", "EXECABORT", "MOVED", "TRYAGAIN", "CLUSTERDOWN"} {
		if strings.HasPrefix(text, sure) {
			return refused
		}
	}
	return unknown
}
