package shards

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/resp/words"
	"github.com/redoubt-db/redoubt/shards/slot"
)

// A node without cluster-enabled serves clients that know nothing of slots. It sends each of their commands to the right shard, as a cluster
// client would, and passes the reply on. That goes for its own slots too: these may move before the command is applied, and then it has to be
// sent again.

// Caller is the state of a client's connection that its commands depend on.
type Caller struct {
	Shard uint64        `json:"shard"` // that the connection is meant for
	User  []byte        `json:"user"`
	Name  string        `json:"name"`
	DB    uint32        `json:"db"`
	Proto resp.Protocol `json:"proto"`
	Stale bool          `json:"stale"`
}

// Errand is one request of a client.
type Errand struct {
	Caller   Caller
	Slot     int
	Commands [][][]byte // one, or those of a transaction without MULTI and EXEC
	Exec     bool
	Watch    bool // the command is WATCH or WATCHREV
	Watching bool // the client has watched keys before
}

// Forwarder has the connections of one client to the shards. One goroutine at a time may use it, and any may close it.
type Forwarder struct {
	Close func()

	c       *Cluster
	life    context.Context
	lines   map[uint64]*upstream
	watched *upstream // that has all keys which the client watches; nil if none has
}

// upstream is a connection that acts for a client.
type upstream struct {
	*line
	in      *bufio.Reader
	caller  []byte // as it was last told
	watches bool
	used    time.Time
}

// NewForwarder returns a Forwarder without connections.
func (c *Cluster) NewForwarder() *Forwarder {
	life, end := context.WithCancel(c.life)
	return &Forwarder{Close: end, c: c, life: life, lines: map[uint64]*upstream{}}
}

// Do runs an errand where its slot is, and returns the reply. It blocks.
func (f *Forwarder) Do(e *Errand) resp.Value { return f.persist(e, 0) }

// persist repeats an errand while it is certain that nothing was applied, for write-timeout at most. If shard is 0, the slot decides.
func (f *Forwarder) persist(e *Errand, shard uint64) resp.Value {
	var first time.Time // of the refusals
	for {
		t := f.c.machine.Slots()
		if t == nil {
			return moving
		}
		if t.Doubt {
			return doubted
		}
		id, sent := shard, time.Now()
		if id == 0 {
			id, _ = f.c.owner(t, e.Slot)
		}
		reply, again := f.try(t, id, e)
		if !again {
			return reply
		}
		if first.IsZero() || reply.IsNone() && time.Since(sent) > f.c.o.Writer.Timeout() { // a blocking command has waited
			first = time.Now()
		}
		if time.Since(first) > f.c.o.Writer.Timeout() || f.life.Err() != nil {
			if reply.IsNone() {
				return moving
			}
			return reply
		}
		f.c.rest(time.Since(first) / 4)
		_, _ = f.c.greet(id, false) // it knows where the slot has gone
	}
}

// try sends an errand to one shard. If that answers MOVED, the reply is none.
func (f *Forwarder) try(t *slot.Table, id uint64, e *Errand) (v resp.Value, again bool) {
	e.Caller.Shard = id
	u, err := f.connect(t, id, slot.Encode(&e.Caller))
	if err != nil {
		return resp.Error("CLUSTERDOWN shard " + members.FormatID(id) + " does not answer; the command was not applied: " + words.OneLine(err.Error())), true
	}
	commands := e.Commands
	if e.Exec {
		if e.Watching && f.watched != u {
			return resp.NullArray(), false
		}
		commands = slices.Concat([][][]byte{{[]byte("MULTI")}}, commands, [][][]byte{{[]byte("EXEC")}})
	}
	if u.watches && !e.Watching { // the client has ended its watch here, by UNWATCH or DISCARD
		commands, u.watches = slices.Concat([][][]byte{{[]byte("UNWATCH")}}, commands), false
	}
	replies, err := u.exchange(commands)
	if err != nil {
		f.hangUp(id)
		return commit.OutcomeUnknown, false
	}
	if e.Exec {
		u.watches, f.watched = false, nil
	}
	for _, r := range replies {
		if r[0] == '-' && bytes.HasPrefix(r, fmt.Appendf(nil, "-MOVED %d ", e.Slot)) {
			return resp.None, true
		}
	}
	v = valueOf(replies[len(replies)-1])
	if e.Watch && !v.IsError() {
		if u.watches = true; !e.Watching {
			f.watched = u
		} else if f.watched != u {
			f.watched = nil
		}
	}
	return v, v.IsError() && bytes.Equal(v.Text(), moving.Text())
}

func valueOf(reply []byte) resp.Value {
	if reply[0] == '-' {
		return resp.Error(string(bytes.TrimSpace(reply[1:])))
	}
	return resp.Raw(reply)
}

// connect returns a connection to a shard that acts for the caller. One that was idle is tried first, so that a command is seldom lost in it.
func (f *Forwarder) connect(t *slot.Table, id uint64, caller []byte) (u *upstream, err error) {
	if u = f.lines[id]; u != nil {
		if bytes.Equal(u.caller, caller) && time.Since(u.used) < helloEvery || u.actFor(caller) == nil {
			return u, nil
		}
		f.hangUp(id)
	}
	addresses := f.c.addresses(t, id)
	if id == t.Self {
		own := f.c.o.Group()
		own.Nodes = slices.DeleteFunc(own.Nodes, func(n Node) bool { return !n.Self })
		addresses = own.addresses()
	}
	err = errNoShard
	for _, address := range addresses {
		var l *line
		if l, err = f.c.dial(f.life, address, f.c.o.Key()); err != nil {
			continue
		}
		u = &upstream{line: l, in: bufio.NewReader(l.raw)}
		if err = u.actFor(caller); err == nil {
			f.lines[id] = u
			return u, nil
		}
		l.close()
	}
	return nil, err
}

func (f *Forwarder) hangUp(id uint64) {
	f.lines[id].close()
	delete(f.lines, id)
}

func (u *upstream) actFor(caller []byte) error {
	if _, err := u.Do(helloMax, "RAFT", "SHARD-CALL", "AS", string(caller)); err != nil {
		return err
	}
	u.caller = caller
	return u.raw.SetDeadline(time.Time{}) // a command may block for ever; keepalive finds a node that is gone
}

// exchange sends commands, and returns their replies as they are.
func (u *upstream) exchange(commands [][][]byte) (replies [][]byte, err error) {
	var out []byte
	for _, args := range commands {
		out = resp.AppendHeader(out, '*', len(args))
		for _, a := range args {
			out = resp.Bulk(a).Append(out, resp.RESP2)
		}
	}
	if _, err := u.raw.Write(out); err != nil {
		return nil, err
	}
	for range commands {
		reply, err := readReply(u.in)
		if err != nil {
			return nil, err
		}
		replies = append(replies, reply)
	}
	u.used = time.Now()
	return replies, nil
}

// readReply returns the bytes of the next reply, in RESP2 or RESP3.
func readReply(in *bufio.Reader) ([]byte, error) {
	var reply bytes.Buffer
	for left := int64(1); left > 0; left-- {
		head, err := in.ReadBytes('\n')
		if err != nil {
			return nil, err
		}
		if reply.Write(head); !strings.ContainsRune("$=!*~>%", rune(head[0])) {
			continue
		}
		n, err := strconv.ParseInt(string(bytes.TrimSpace(head[1:])), 10, 40)
		switch {
		case err != nil, n < 0:
		case head[0] == '%':
			left += 2 * n
		case head[0] == '*', head[0] == '~', head[0] == '>':
			left += n
		default:
			_, err = io.CopyN(&reply, in, n+int64(len("\r\n")))
		}
		if err != nil {
			return nil, err
		}
	}
	return reply.Bytes(), nil
}
