package main

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// client is a connection on which any error reply fails the table.
type client struct {
	conn    *wire.Conn
	source  *rand.ChaCha8
	rng     *rand.Rand // draws from source
	pending int        // commands that are queued
	args    []string   // reused by queueFor
	replies []wire.Reply
	prose   string // from which expandSize takes its values
}

func (b *bench) dial(addr string) *client { return b.newClient(must(wire.Dial(addr, waitMax))) }

func (b *bench) newClient(conn *wire.Conn) *client {
	b.onCleanUp(func() { conn.Close() })
	var seed [32]byte
	copy(seed[:], fmt.Sprint(len(b.cleanups))) // differs between clients, and not between runs
	source := rand.NewChaCha8(seed)
	return &client{conn: conn, source: source, rng: rand.New(source)}
}

func (c *client) queue(args ...string) {
	c.conn.Append(args...)
	c.pending++
}

// queueFor queues the command of a template for key number n.
func (c *client) queueFor(t template, n int) {
	c.args = c.args[:0]
	for _, word := range t {
		c.args = append(c.args, c.expand(word, n))
	}
	c.queue(c.args...)
}

// flush sends the queued commands. Their replies are valid until the next call.
func (c *client) flush() []wire.Reply {
	c.conn.Deadline(time.Now().Add(waitMax))
	check(c.conn.Flush())
	c.replies = c.replies[:0]
	for ; c.pending > 0; c.pending-- {
		reply := must(c.conn.Read())
		check(reply.Err())
		c.replies = append(c.replies, reply)
	}
	return c.replies
}

func (c *client) do(args ...string) wire.Reply {
	c.queue(args...)
	return c.flush()[0]
}

// fill sends a command for the key numbers 0 to count-1.
func (c *client) fill(t template, count int) {
	const depth = 1000
	for n := range count {
		c.queueFor(t, n)
		if c.pending == depth || n == count-1 {
			c.flush()
		}
	}
}

// info returns a numeric field of INFO.
func (c *client) info(field string) int64 {
	return must(numberAfter(c.do("INFO", "everything").Text, field+":"))
}

func (c *client) awaitInfo(field string, want int64) {
	await(fmt.Sprintf("%s:%d", field, want), func() bool { return c.info(field) == want })
}

func await(what string, condition func() bool) {
	check(process.Until(waitMax, func() error {
		if !condition() {
			return fmt.Errorf("waiting for %s", what)
		}
		return nil
	}))
}
