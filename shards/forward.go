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
	"sync/atomic"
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

	Group   slot.Identity `json:"group,omitzero"`   // that is expected to be the shard
	Reports bool          `json:"reports,omitzero"` // the forwarding node understands WaitStatus
	Ticket  uint64        `json:"ticket,omitzero"`  // WaitStatus.Ticket of the next command, if that has waited elsewhere
}

// Errand is one request of a client.
type Errand struct {
	Caller   Caller
	Slot     int
	Commands [][][]byte // one, or those of a transaction without MULTI and EXEC
	Exec     bool
	Watch    bool  // the command is WATCH or WATCHREV
	Watching bool  // the client has watched keys before
	Reads    bool  // the command changes nothing, so it may run twice
	Wait     *Wait // nil unless the command may block
}

// Forwarder has the connections of one client to the shards. One goroutine at a time may use it, and any may close it.
type Forwarder struct {
	Close func()

	c       *Cluster
	life    context.Context
	lines   map[uint64]*upstream
	watched *upstream // that has all keys which the client watches; nil if none has

	sources         map[uint64]readSource // by shard
	firstMapVersion uint64
}

// upstream is a connection that acts for a client.
type upstream struct {
	*line
	address  string
	received atomic.Int64 // bytes read through in
	in       *bufio.Reader
	caller   []byte // as it was last told
	watches  bool
	used     time.Time
}

// NewForwarder returns a Forwarder without connections.
func (c *Cluster) NewForwarder() *Forwarder {
	life, end := context.WithCancel(c.life)
	return &Forwarder{Close: end, c: c, life: life, lines: map[uint64]*upstream{}, sources: map[uint64]readSource{}, firstMapVersion: c.mapVersion.Load()}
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
		id := shard
		if id == 0 {
			id, _ = f.c.owner(t, e.Slot)
		}
		if f.awaitLeader(t, id, e) {
			first = time.Time{}
		}
		if e.Wait.expired() {
			return resp.NullArray()
		}
		sent, patience := time.Now(), f.c.o.Writer.Timeout()
		reply, again := f.try(t, id, e)
		if !again {
			return reply
		}
		waited := e.Wait != nil && (e.Wait.reported || reply.IsNone() && time.Since(sent) > patience)
		if first.IsZero() || waited {
			first = time.Now()
		}
		if time.Since(first) > patience || f.life.Err() != nil {
			if reply.IsNone() {
				return moving
			}
			return reply
		}
		f.c.rest(time.Until(e.Wait.limit(time.Now().Add(time.Since(first) / 4))))
		f.c.within(e.Wait.limit(first.Add(patience)), func() { _, _ = f.c.greet(id, false) }) // it knows where the slot has gone
	}
}

// try sends an errand to one shard. If that answers MOVED, the reply is none.
func (f *Forwarder) try(t *slot.Table, id uint64, e *Errand) (v resp.Value, again bool) {
	e.Caller.Shard, e.Caller.Group, e.Caller.Reports = id, f.c.expected(t, id), true
	if e.Wait != nil {
		e.Caller.Ticket, e.Wait.reported = e.Wait.Status.Ticket, false
	}
	u, err := f.connect(t, id, e)
	if err == nil {
		err = f.keepMonotonic(t, id, u, e.Caller.Stale)
	}
	if err != nil {
		f.hangUp(id)
		return unreachable(id, err), true
	}
	commands := e.Commands
	switch {
	case e.Exec && e.Watching && f.watched != u:
		return resp.NullArray(), false
	case e.Exec:
		commands = slices.Concat([][][]byte{{[]byte("MULTI")}}, commands, [][][]byte{{[]byte("EXEC")}})
	case e.Wait != nil:
		commands = [][][]byte{e.Wait.nextAttempt(commands[0])}
	}
	if u.watches && !e.Watching { // the client has ended its watch here, by UNWATCH or DISCARD
		commands, u.watches = slices.Concat([][][]byte{{[]byte("UNWATCH")}}, commands), false
	}
	dog := f.c.startWatchdog(u, e)
	replies, err := u.exchange(commands, e.Wait, dog)
	silent := dog.stop()
	if err != nil || silent || u.in.Buffered() > 0 { // bytes that nobody has asked for would be taken for the next reply
		f.hangUp(id)
	}
	switch {
	case err == nil:
		return f.interpret(id, u, e, replies)
	case f.mayRepeat(id, e, u.address, silent):
		return unreachable(id, err), true
	}
	return commit.OutcomeUnknown, false
}

func unreachable(id uint64, err error) resp.Value {
	return resp.Error("CLUSTERDOWN shard " + members.FormatID(id) + " does not answer; the command was not applied: " + words.OneLine(err.Error()))
}

// interpret returns the results of try for the replies of a member.
func (f *Forwarder) interpret(id uint64, u *upstream, e *Errand, replies [][]byte) (v resp.Value, again bool) {
	if e.Exec {
		u.watches, f.watched = false, nil
	}
	for _, r := range replies { // in a transaction, a command may get these in place of QUEUED
		switch {
		case r[0] != '-':
		case bytes.HasPrefix(r, fmt.Appendf(nil, "-MOVED %d ", e.Slot)):
			return resp.None, true
		case bytes.Equal(valueOf(r).Text(), moving.Text()):
			return moving, true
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
	noQuorum := v.IsError() && bytes.Equal(v.Text(), commit.NoQuorum.Text())
	if noQuorum || v.IsError() && bytes.Equal(v.Text(), commit.OutcomeUnknown.Text()) { // the member may be cut off from the others
		f.hangUp(id)
	}
	return v, noQuorum && e.Wait.waited()
}

func valueOf(reply []byte) resp.Value {
	if reply[0] == '-' {
		return resp.Error(string(bytes.TrimSpace(reply[1:])))
	}
	return resp.Raw(reply)
}

// connect returns a connection to a shard that acts for the caller. One that was idle is tried first, so that a command is seldom lost in it.
func (f *Forwarder) connect(t *slot.Table, id uint64, e *Errand) (u *upstream, err error) {
	caller, end := slot.Encode(&e.Caller), e.Wait.limit(time.Now().Add(f.c.o.Writer.Timeout()))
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
	for i, address := range addresses {
		if i > 0 && time.Now().After(end) {
			break
		}
		var l *line
		if l, err = f.c.dial(f.life, address, f.c.o.Key()); err != nil {
			continue
		}
		u = &upstream{line: l, address: address}
		u.in = bufio.NewReader(countingReader{l.raw, &u.received})
		if err = u.actFor(caller); err == nil {
			f.lines[id] = u
			return u, nil
		}
		l.close()
	}
	return nil, err
}

func (f *Forwarder) hangUp(id uint64) {
	if u := f.lines[id]; u != nil {
		u.close()
		delete(f.lines, id)
	}
}

func (u *upstream) actFor(caller []byte) error {
	if _, err := u.Do(helloMax, "RAFT", "SHARD-CALL", "AS", string(caller)); err != nil {
		return err
	}
	u.caller = caller
	return u.raw.SetDeadline(time.Time{}) // a watchdog takes over
}

// exchange sends commands, and returns their replies as they are. It notes the reports of a blocking command in wait.
func (u *upstream) exchange(commands [][][]byte, wait *Wait, dog *watchdog) (replies [][]byte, err error) {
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
	for len(replies) < len(commands) {
		switch reply, err := readReply(u.in); {
		case err != nil:
			return nil, err
		case wait != nil && wait.takeReport(reply):
			dog.reports.Store(true)
		default:
			replies = append(replies, reply)
		}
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
