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
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/resp/words"
)

// A node without cluster-enabled serves clients that are not cluster-aware. It sends each of their
// commands to the right shard, as a cluster client would, and passes the reply on. That includes
// commands for its own slots: these may move before the command is applied, and then the command
// has to be sent again.

// Caller is the state of a client's connection that its commands depend on.
type Caller struct {
	Shard uint64        `json:"shard"` // the shard that the connection is meant for
	User  []byte        `json:"user"`
	Name  string        `json:"name"`
	DB    uint32        `json:"db"`
	Proto resp.Protocol `json:"proto"`
	Stale bool          `json:"stale"`

	Group          slot.Identity `json:"group,omitzero"`   // the group that is expected to be that shard
	AcceptsReports bool          `json:"reports,omitzero"` // the forwarding node understands WaitStatus
	Ticket         uint64        `json:"ticket,omitzero"`  // WaitStatus.Ticket of the next command, if that has waited elsewhere
}

// ForwardedRequest is one request of a client.
type ForwardedRequest struct {
	Caller   Caller
	Slot     int
	Commands [][][]byte // one command, or the commands of a transaction without MULTI and EXEC
	Exec     bool
	Watch    bool  // the command is WATCH or WATCHREV
	Watching bool  // the client has watched keys before
	ReadOnly bool  // the command changes nothing, so it may run twice
	Wait     *Wait // nil unless the command may block
}

// Forwarder holds the connections of one client to the shards. One goroutine at a time may use it,
// and any may close it.
type Forwarder struct {
	Close func()

	c         *Cluster
	ctx       context.Context
	upstreams map[uint64]*upstream
	watched   *upstream // the connection that watches all of the client's watched keys; nil if there is none

	sources         map[uint64]readSource // by shard
	firstMapVersion uint64
}

// upstream is a connection that acts on behalf of a client.
type upstream struct {
	*peerConn
	address  string
	received atomic.Int64 // bytes read through in
	in       *bufio.Reader
	caller   []byte // the encoded Caller that was last sent
	watches  bool
	lastUsed time.Time
}

// NewForwarder returns a Forwarder without connections.
func (c *Cluster) NewForwarder() *Forwarder {
	ctx, cancel := context.WithCancel(c.ctx)
	return &Forwarder{Close: cancel, c: c, ctx: ctx, upstreams: map[uint64]*upstream{}, sources: map[uint64]readSource{},
		firstMapVersion: c.mapVersion.Load()}
}

// Do runs a request on the shard that owns its slot, and returns the reply. It blocks.
func (f *Forwarder) Do(e *ForwardedRequest) resp.Value { return f.sendWithRetries(e, 0) }

// sendWithRetries retries a request as long as it is certain that nothing was applied, for
// write-timeout at most. If shard is 0, the slot determines the shard.
func (f *Forwarder) sendWithRetries(e *ForwardedRequest, shard uint64) resp.Value {
	var first time.Time // time of the first refusal
	for {
		t := f.c.machine.Slots()
		if t == nil {
			return movingReply
		}
		if t.Suspended {
			return suspendedReply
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
		sent, timeout := time.Now(), f.c.o.Writer.Timeout()
		reply, retry := f.send(t, id, e)
		if !retry {
			return reply
		}
		waited := e.Wait != nil && (e.Wait.reported || reply.IsNone() && time.Since(sent) > timeout)
		if first.IsZero() || waited {
			first = time.Now()
		}
		if time.Since(first) > timeout || f.ctx.Err() != nil {
			if reply.IsNone() {
				return movingReply
			}
			return reply
		}
		f.c.sleep(time.Until(e.Wait.limit(time.Now().Add(time.Since(first) / 4))))
		// that shard knows where the slot has moved
		f.c.runUntil(e.Wait.limit(first.Add(timeout)), func() { _, _ = f.c.fetchHello(id, false) })
	}
}

// send sends a request to one shard. If the shard replies MOVED, the result is resp.None.
func (f *Forwarder) send(t *slot.Table, id uint64, e *ForwardedRequest) (v resp.Value, retry bool) {
	e.Caller.Shard, e.Caller.Group, e.Caller.AcceptsReports = id, f.c.expectedIdentity(t, id), true
	if e.Wait != nil {
		e.Caller.Ticket, e.Wait.reported = e.Wait.Status.Ticket, false
	}
	u, err := f.connect(t, id, e)
	if err == nil {
		err = f.keepMonotonic(t, id, u, e.Caller.Stale)
	}
	if err != nil {
		f.disconnect(id)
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
	if u.watches && !e.Watching { // the client has ended its watch on this node, with UNWATCH or DISCARD
		commands, u.watches = slices.Concat([][][]byte{{[]byte("UNWATCH")}}, commands), false
	}
	guard := f.c.startWatchdog(u, e)
	replies, err := u.exchange(commands, e.Wait, guard)
	silent := guard.stop()
	if err != nil || silent || u.in.Buffered() > 0 { // unexpected bytes would be mistaken for the next reply
		f.disconnect(id)
	}
	switch {
	case err == nil:
		return f.interpret(id, u, e, replies)
	case f.canRetry(id, e, u.address, silent):
		return unreachable(id, err), true
	}
	return commit.OutcomeUnknown, false
}

func unreachable(id uint64, err error) resp.Value {
	return resp.Error("CLUSTERDOWN shard " + members.FormatID(id) + " does not answer; the command was not applied: " +
		words.OneLine(err.Error()))
}

// interpret converts the replies of a member to the results of send.
func (f *Forwarder) interpret(id uint64, u *upstream, e *ForwardedRequest, replies [][]byte) (v resp.Value, retry bool) {
	if e.Exec {
		u.watches, f.watched = false, nil
	}
	for _, r := range replies { // in a transaction, a command may get these instead of QUEUED
		switch {
		case r[0] != '-':
		case bytes.HasPrefix(r, fmt.Appendf(nil, "-MOVED %d ", e.Slot)):
			return resp.None, true
		case bytes.Equal(valueOf(r).Text(), movingReply.Text()):
			return movingReply, true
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
	if noQuorum || v.IsError() && bytes.Equal(v.Text(), commit.OutcomeUnknown.Text()) { // the member may be partitioned from the others
		f.disconnect(id)
	}
	return v, noQuorum && e.Wait.waited()
}

func valueOf(reply []byte) resp.Value {
	if reply[0] == '-' {
		return resp.Error(string(bytes.TrimSpace(reply[1:])))
	}
	return resp.Raw(reply)
}

// connect returns a connection to a shard that acts on behalf of the caller. An idle connection is
// tested first, so that commands are rarely lost on a dead one.
func (f *Forwarder) connect(t *slot.Table, id uint64, e *ForwardedRequest) (u *upstream, err error) {
	caller, end := slot.Encode(&e.Caller), e.Wait.limit(time.Now().Add(f.c.o.Writer.Timeout()))
	if u = f.upstreams[id]; u != nil {
		if bytes.Equal(u.caller, caller) && time.Since(u.lastUsed) < helloEvery || u.setCaller(caller) == nil {
			return u, nil
		}
		f.disconnect(id)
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
		var l *peerConn
		if l, err = f.c.dial(f.ctx, address, f.c.o.Key()); err != nil {
			continue
		}
		u = &upstream{peerConn: l, address: address}
		u.in = bufio.NewReader(countingReader{l.raw, &u.received})
		if err = u.setCaller(caller); err == nil {
			f.upstreams[id] = u
			return u, nil
		}
		l.close()
	}
	return nil, err
}

func (f *Forwarder) disconnect(id uint64) {
	if u := f.upstreams[id]; u != nil {
		u.close()
		delete(f.upstreams, id)
	}
}

func (u *upstream) setCaller(caller []byte) error {
	if _, err := u.Do(helloTimeout, "RAFT", "SHARD-CALL", "AS", string(caller)); err != nil {
		return err
	}
	u.caller = caller
	return u.raw.SetDeadline(time.Time{}) // a watchdog takes over
}

// exchange sends commands, and returns their raw replies. It records the reports of a blocking
// command in wait.
func (u *upstream) exchange(commands [][][]byte, wait *Wait, guard *watchdog) (replies [][]byte, err error) {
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
			guard.sendsReports.Store(true)
		default:
			replies = append(replies, reply)
		}
	}
	u.lastUsed = time.Now()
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
