package shards

import (
	"bytes"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// A blocking command is sent again when its slot moves or its member fails. Sent unchanged, it
// would restart its timeout, queue behind later clients, and skip the entries added since it
// resolved "$". So the member reports a WaitStatus before the reply: when the command begins to
// wait, and then every ReportEvery.
//
// A member may die after taking an element for the client. The command is then sent again only if
// the shard confirms that nothing was taken from its keys since the last report.

// ReportEvery is the interval between two reports of a WaitStatus.
const ReportEvery = time.Second

// waitingPrefix begins a report. No reply to a blocking command is a simple string.
const waitingPrefix = "WAITING "

// changesPerScanMax is how many changes one step of a search in the change feed reads.
const changesPerScanMax = 1024

var errServed = errors.New("elements were taken from the keys meanwhile")

// WaitStatus describes a blocking command that has found nothing so far.
type WaitStatus struct {
	Ticket   uint64         `json:"ticket"`            // its position among waiting clients; the lowest is served first
	IDs      [][]byte       `json:"ids,omitzero"`      // XREAD: its ids, with "$" and "+" resolved
	Unserved *UnservedState `json:"unserved,omitzero"` // nil for reads, and if the member cannot determine it
}

// Report returns the line that carries the status.
func (s *WaitStatus) Report() resp.Value { return resp.Simple(waitingPrefix + string(slot.Encode(s))) }

// UnservedState is a state of a shard in which a command had taken nothing, and no attempt was in
// flight.
type UnservedState struct {
	Revision  uint64              `json:"revision"`
	Delivered []keyspace.StreamID `json:"delivered,omitzero"` // XREADGROUP: the group's last delivered id in each stream
}

// ParseReport reports whether a reply is the report of a WaitStatus, and decodes it.
func ParseReport(reply []byte) (status WaitStatus, isReport bool) {
	text, isReport := bytes.CutPrefix(reply, []byte("+"+waitingPrefix))
	if isReport && json.Unmarshal(text, &status) != nil {
		status = WaitStatus{}
	}
	return status, isReport
}

// LacksLeader reports whether a shard responds, but has no leader.
func (c *Cluster) LacksLeader(t *slot.Table, id uint64) bool {
	if id == t.Self {
		return !c.o.DescribeGroup().HasLeader
	}
	h, fresh := c.lastHello(id)
	return fresh && !h.HasLeader
}

// Ping reports whether a node of this cluster serves at an address. It blocks.
func (c *Cluster) Ping(address string) bool {
	_, sent, err := c.callAddress(address, helloTimeout, "PING", &peerRequest{})
	return err == nil || sent && client.Refused(err) && !strings.HasPrefix(err.Error(), "LOADING")
}

// IsUnserved reports whether the member at an address has exited, and its shard confirms that the
// command has taken nothing since a state. It blocks.
//
// All workers that waited at a member ask at once when it dies. They take turns on the pooled
// connections, since a TLS handshake for each would slow both shards down during an election.
func (c *Cluster) IsUnserved(id uint64, address string, db uint32, spec *command.Spec, args [][]byte, since *UnservedState) bool {
	c.sleep(jobEvery) // for the member's last proposals to reach the leader
	if c.sharedPing(address) {
		return false
	}
	q := peerRequest{Linearizable: true, DB: db, Args: spec.BlockingKeys(args), Data: spec.ConsumerGroup(args), Unserved: since}
	outcome, end := make(chan error, 1), time.Now().Add(c.o.Writer.Timeout())
	var calls chan struct{}
	c.withPeer(id, func(p *peerShard) {
		if p.unservedCalls == nil {
			p.unservedCalls = make(chan struct{}, idleConnsMax)
		}
		calls = p.unservedCalls
	})
	c.runUntil(end, func() {
		calls <- struct{}{}
		defer func() { <-calls }()
		for time.Now().Before(end) && c.ctx.Err() == nil {
			if _, err := c.call(id, callTimeout, "UNSERVED", q); err == nil || isFinalError(err) {
				outcome <- err
				return
			}
			c.sleep(retryEvery)
		}
	})
	return len(outcome) > 0 && <-outcome == nil
}

// pendingPing is a Ping in flight.
type pendingPing struct {
	done      chan struct{}
	isServing bool // valid when done is closed
}

// sharedPing is Ping with one request for all callers that wait at the same time.
func (c *Cluster) sharedPing(address string) bool {
	c.mu.Lock()
	ping, isPending := c.pingsByAddress[address]
	if !isPending {
		ping = &pendingPing{done: make(chan struct{})}
		c.pingsByAddress[address] = ping
	}
	c.mu.Unlock()
	if !isPending {
		ping.isServing = c.Ping(address)
		c.mu.Lock()
		delete(c.pingsByAddress, address)
		c.mu.Unlock()
		close(ping.done)
	}
	<-ping.done
	return ping.isServing
}

// checkUnserved handles UNSERVED. It returns nil if no client can have been served from the given
// keys since the given state.
func (c *Cluster) checkUnserved(q *peerRequest) error {
	if q.Unserved == nil {
		return errBadRequest
	}
	if len(q.Unserved.Delivered) > 0 { // consumer groups are not in the change feed
		var now []keyspace.StreamID
		err := withReadLock(c.machine, func(s *keyspace.Space) {
			view := c.machine.View(q.DB, c.machine.LogTime(), true)
			now = view.LastDelivered(q.Args, q.Data)
		})
		if err == nil && !slices.Equal(now, q.Unserved.Delivered) {
			return errServed
		}
		return err
	}
	removes := func(change *keyspace.FeedEntry) error {
		if change.Removes() && change.Database == q.DB && slices.ContainsFunc(q.Args, func(key []byte) bool {
			return bytes.Equal(key, change.Key)
		}) {
			return errServed
		}
		return nil
	}
	return c.machine.WithSpace(func(s *keyspace.Space) (err error) {
		changes := keyspace.ChangeReader{KeysOnly: true, AppendScore: func(dst []byte, _ float64) []byte { return dst }}
		for at, end := q.Unserved.Revision, s.Store.Revision(); err == nil; {
			if at, err = changes.Read(s, mvcc.Revision{Main: at, Sub: math.MaxUint32}, changesPerScanMax, sweepBytesMax,
				removes); at >= end {
				break
			}
		}
		return err
	})
}
