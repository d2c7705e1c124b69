package shards

import (
	"bufio"
	"bytes"
	"context"
	"errors"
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
	"github.com/redoubt-db/redoubt/search"
)

// A node without cluster-enabled serves clients that are not cluster-aware. It sends each of their
// commands to the right shard, as a cluster client would, and passes the reply on. That includes
// commands for its own slots: these may move before the command is applied, and then the command
// has to be sent again.
//
// Most commands share a few links: see clients/forward_rounds.go. A Forwarder sends the others one
// at a time, on connections of their client alone. These block, watch keys or concern all shards.

// ForwardedClientState is the state of a client's connection that its commands depend on.
type ForwardedClientState struct {
	Shard uint64        `json:"shard"` // the shard that the connection is meant for
	User  []byte        `json:"user"`
	Name  string        `json:"name"`
	DB    uint32        `json:"db"`
	Proto resp.Protocol `json:"proto"`
	Stale bool          `json:"stale"`

	Group          slot.GroupIdentity `json:"group,omitzero"`   // the group that is expected to be that shard
	AcceptsReports bool               `json:"reports,omitzero"` // the forwarding node understands WaitStatus
	Ticket         uint64             `json:"ticket,omitzero"`  // WaitStatus.Ticket of the next command, if that has waited elsewhere
	Renames        []byte             `json:"renames,omitzero"` // the command.Renames of the forwarding node

	AcceptsCloseNotice bool `json:"closing,omitzero"` // the forwarding node understands CloseNotice

	SearchStatistics *search.Statistics `json:"statistics,omitzero"` // for the second round of a ranked search

	// UnconfirmedHash is that of the client's password, while the forwarding node cannot rule out
	// that it is revoked.
	UnconfirmedHash string `json:"unconfirmed,omitzero"`

	NoTouch  bool           `json:"no-touch,omitzero"`
	Address  string         `json:"address,omitzero"`  // only a shared link uses it
	Tracking *TrackingState `json:"tracking,omitzero"` // likewise
}

// ForwardedRequest is one request of a client.
type ForwardedRequest struct {
	Caller         ForwardedClientState
	Slot           int
	Commands       [][][]byte // one command, or the commands of a transaction without MULTI and EXEC
	IsTransaction  bool
	IsWatch        bool          // the command is WATCH or WATCHREV
	HasWatchedKeys bool          // the client has watched keys before
	ReadOnly       bool          // the command changes nothing, so it may run twice
	BlockingWait   *BlockingWait // nil unless the command may block
}

// Forwarder holds the connections of one client to the shards. One goroutine at a time may use it,
// and any may close it.
type Forwarder struct {
	Close func()

	cluster      *Cluster
	ctx          context.Context
	withdrawal   *withdrawal
	connsByShard map[uint64]*forwardingConn
	watchConn    *forwardingConn // the connection that watches all of the client's watched keys; nil if there is none

	readSourcesByShard map[uint64]readSource // by shard
	initialMapVersion  uint64
}

// forwardingConn is a connection that acts on behalf of a client.
type forwardingConn struct {
	*peerConn
	address             string
	receivedBytes       atomic.Int64 // bytes read through in
	in                  *bufio.Reader
	lastSentClientState []byte // the encoded ForwardedClientState that was last sent
	hasWatchedKeys      bool
	lastUsed            time.Time
}

// NewForwarder returns a Forwarder without connections.
func (c *Cluster) NewForwarder() *Forwarder {
	ctx, cancel := context.WithCancel(c.ctx)
	return &Forwarder{Close: cancel, cluster: c, ctx: ctx, connsByShard: map[uint64]*forwardingConn{},
		readSourcesByShard: map[uint64]readSource{},
		withdrawal:         &withdrawal{},
		initialMapVersion:  c.slotMapVersion.Load()}
}

// Do runs a request on the shard that owns its slot, and returns the reply. It blocks.
func (f *Forwarder) Do(e *ForwardedRequest) resp.Value { return f.sendWithRetries(e, 0) }

// sendWithRetries retries a request as long as it is certain that nothing was applied, for
// write-timeout at most. If shard is 0, the slot determines the shard.
func (f *Forwarder) sendWithRetries(e *ForwardedRequest, shard uint64) resp.Value {
	var first time.Time // time of the first refusal
	for {
		t := f.cluster.machine.Slots()
		if refusal := ForwardingRefusal(t); !refusal.IsNone() {
			return refusal
		}
		id := shard
		if id == 0 {
			id, _ = f.cluster.owner(t, e.Slot)
		}
		if e.BlockingWait == nil && f.cluster.isSilent(id) && f.cluster.FailsFast(id) {
			return Unreachable(id, ErrDown)
		}
		if f.awaitLeader(t, id, e) {
			first = time.Time{}
		}
		if e.BlockingWait.expired() {
			return resp.NullArray()
		}
		sent, timeout := time.Now(), f.cluster.o.Writer.Timeout()
		reply, retry := f.send(t, id, e)
		if !retry {
			return reply
		}
		if f.withdrawal.isRequested() {
			return Withdrawn
		}
		waited := e.BlockingWait != nil && (e.BlockingWait.statusReported || reply.IsNone() && time.Since(sent) > timeout)
		if first.IsZero() || waited {
			first = time.Now()
		}
		if time.Since(first) > timeout || f.ctx.Err() != nil {
			if reply.IsNone() {
				return movingReply
			}
			return reply
		}
		f.cluster.sleep(time.Until(e.BlockingWait.limit(time.Now().Add(time.Since(first) / 4))))
		// that shard knows where the slot has moved
		f.cluster.runUntil(e.BlockingWait.limit(first.Add(timeout)), func() { _, _ = f.cluster.fetchHello(id, false) })
	}
}

// send sends a request to one shard. If the shard replies MOVED, the result is resp.None.
func (f *Forwarder) send(t *slot.Table, id uint64, e *ForwardedRequest) (v resp.Value, retry bool) {
	e.Caller.Shard = id
	e.Caller.Group = f.cluster.expectedIdentity(t, id)
	e.Caller.AcceptsReports, e.Caller.AcceptsCloseNotice = true, true
	if e.BlockingWait != nil {
		e.Caller.Ticket, e.BlockingWait.statusReported = e.BlockingWait.Status.Ticket, false
	}
	u, err := f.connect(t, id, e)
	if err == nil {
		err = f.keepMonotonic(t, id, u, e.Caller.Stale)
	}
	if err != nil {
		f.disconnect(id)
		return Unreachable(id, err), true
	}
	commands := e.Commands
	switch {
	case e.IsTransaction && e.HasWatchedKeys && f.watchConn != u:
		return resp.NullArray(), false
	case e.IsTransaction:
		commands = slices.Concat([][][]byte{{[]byte("MULTI")}}, commands, [][][]byte{{[]byte("EXEC")}})
	case e.BlockingWait != nil:
		commands = [][][]byte{e.BlockingWait.nextAttempt(commands[0])}
	}
	if u.hasWatchedKeys && !e.HasWatchedKeys { // the client has ended its watch on this node, with UNWATCH or DISCARD
		commands, u.hasWatchedKeys = slices.Concat([][][]byte{{[]byte("UNWATCH")}}, commands), false
	}
	if !f.withdrawal.begin(u, e) {
		return Withdrawn, false
	}
	guard := f.cluster.startWatchdog(u, e)
	replies, err := u.exchange(commands, e.BlockingWait, guard)
	silent := guard.stop()
	f.withdrawal.end()
	if err != nil || silent || u.in.Buffered() > 0 { // unexpected bytes would be mistaken for the next reply
		f.disconnect(id)
	}
	switch {
	case err == nil:
		return f.interpret(id, u, e, replies)
	case err == errCloseNotice, e.BlockingWait != nil && f.withdrawal.isRequested(), f.canRetry(id, e, u.address, silent):
		return Unreachable(id, err), true
	}
	return commit.OutcomeUnknown, false
}

// ErrDown is the reason for a command that fails at once: see Cluster.FailsFast.
var ErrDown = errors.New("it has been down for several seconds")

// Unreachable returns the reply to a command that no member of its shard has accepted.
func Unreachable(id uint64, err error) resp.Value {
	return resp.Error("CLUSTERDOWN shard " + members.FormatID(id) + " does not answer; the command was not applied: " +
		words.OneLine(err.Error()))
}

// interpret converts the replies of a member to the results of send.
func (f *Forwarder) interpret(id uint64, u *forwardingConn, e *ForwardedRequest, replies [][]byte) (v resp.Value, retry bool) {
	if e.IsTransaction {
		u.hasWatchedKeys, f.watchConn = false, nil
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
	if e.IsWatch && !v.IsError() {
		u.hasWatchedKeys = true
		if !e.HasWatchedKeys {
			f.watchConn = u
		} else if f.watchConn != u {
			f.watchConn = nil
		}
	}
	noQuorum := v.IsError() && bytes.Equal(v.Text(), commit.NoQuorum.Text())
	if noQuorum || v.IsError() && bytes.Equal(v.Text(), commit.OutcomeUnknown.Text()) { // the member may be partitioned from the others
		f.disconnect(id)
	}
	return v, noQuorum && e.BlockingWait.waited()
}

func valueOf(reply []byte) resp.Value {
	if reply[0] == '-' {
		return resp.Error(string(bytes.TrimSpace(reply[1:])))
	}
	return resp.Raw(reply)
}

// connect returns a connection to a shard that acts on behalf of the caller. An idle connection is
// tested first, so that commands are rarely lost on a dead one.
func (f *Forwarder) connect(t *slot.Table, id uint64, e *ForwardedRequest) (u *forwardingConn, err error) {
	caller, end := slot.Encode(&e.Caller), e.BlockingWait.limit(time.Now().Add(f.cluster.o.Writer.Timeout()))
	if u = f.connsByShard[id]; u != nil {
		if bytes.Equal(u.lastSentClientState, caller) && time.Since(u.lastUsed) < helloEvery || u.setCaller(caller) == nil {
			return u, nil
		}
		f.disconnect(id)
	}
	addresses := f.cluster.addresses(t, id)
	if id == t.Self {
		own := f.cluster.o.DescribeGroup()
		own.Nodes = slices.DeleteFunc(own.Nodes, func(n Node) bool { return !n.Self })
		addresses = own.addresses()
	}
	err = errNoShard
	for i, address := range addresses {
		if i > 0 && time.Now().After(end) {
			break
		}
		var l *peerConn
		if l, err = f.cluster.dial(f.ctx, address, f.cluster.o.ShardsPassword()); err != nil {
			continue
		}
		u = &forwardingConn{peerConn: l, address: address}
		u.in = bufio.NewReader(countingReader{l.netConn, &u.receivedBytes})
		if err = u.setCaller(caller); err == nil {
			f.connsByShard[id] = u
			return u, nil
		}
		l.close()
	}
	return nil, err
}

func (f *Forwarder) disconnect(id uint64) {
	if u := f.connsByShard[id]; u != nil {
		u.close()
		delete(f.connsByShard, id)
	}
}

func (c *forwardingConn) setCaller(caller []byte) error {
	if _, err := c.Do(helloTimeout, "RAFT", "SHARD-CALL", "AS", string(caller)); err != nil {
		return err
	}
	c.lastSentClientState = caller
	return c.netConn.SetDeadline(time.Time{}) // a watchdog takes over
}

// exchange sends commands, and returns their raw replies. It records the reports of a blocking
// command in wait.
func (c *forwardingConn) exchange(commands [][][]byte, wait *BlockingWait, guard *silenceWatchdog) (replies [][]byte, err error) {
	var out []byte
	for _, args := range commands {
		out = resp.AppendHeader(out, '*', len(args))
		for _, a := range args {
			out = resp.Bulk(a).Append(out, resp.RESP2)
		}
	}
	if _, err := c.netConn.Write(out); err != nil {
		if reply, _ := readReply(c.in); string(reply) == CloseNotice {
			err = errCloseNotice
		}
		return nil, err
	}
	for len(replies) < len(commands) {
		switch reply, err := readReply(c.in); {
		case err != nil:
			return nil, err
		case string(reply) == CloseNotice:
			return nil, errCloseNotice
		case wait != nil && wait.takeReport(reply):
			guard.memberSendsStatus.Store(true)
		default:
			replies = append(replies, reply)
		}
	}
	c.lastUsed = time.Now()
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
