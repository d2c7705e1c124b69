package shards

import (
	"bytes"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// A blocking command is sent again when its slot moves or its member fails. Sent unchanged, it
// would restart its timeout, queue behind later clients, and skip the entries added since it
// resolved "$". So the member reports a WaitStatus before the reply: when the command begins to
// wait, and then every ReportEvery. Release 0.3.0 neither asks for reports nor sends them.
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

// BlockingWait is the state of a blocking command that is carried from one member to the next.
type BlockingWait struct {
	Spec     *command.Spec
	Deadline time.Time  // zero if it has no timeout
	Status   WaitStatus // the last reported status; Ticket is 0 until the command has waited somewhere

	wasSent        bool // the command was sent at least once
	statusReported bool // the member to which it was last sent has reported a status
}

// takeReport reports whether a reply is a WaitStatus, and records it.
func (w *BlockingWait) takeReport(reply []byte) bool {
	text, ok := bytes.CutPrefix(reply, []byte("+"+waitingPrefix))
	var status WaitStatus
	if ok && json.Unmarshal(text, &status) == nil {
		if status.IDs == nil { // a later member receives the ids already resolved, and reports none
			status.IDs = w.Status.IDs
		}
		w.Status, w.statusReported = status, true
	}
	return ok
}

// waited reports whether the command has blocked on some member. w may be nil.
func (w *BlockingWait) waited() bool { return w != nil && w.Status.Ticket != 0 }

// expired reports whether the command has waited for its whole timeout. w may be nil.
func (w *BlockingWait) expired() bool {
	return w.waited() && !w.Deadline.IsZero() && !time.Now().Before(w.Deadline)
}

// limit returns the earlier of end and the command's deadline. w may be nil.
func (w *BlockingWait) limit(end time.Time) time.Time {
	if w.waited() && !w.Deadline.IsZero() && w.Deadline.Before(end) {
		return w.Deadline
	}
	return end
}

// nextAttempt returns the arguments with the remaining timeout and the resolved ids.
func (w *BlockingWait) nextAttempt(args [][]byte) [][]byte {
	if ids := w.Status.IDs; len(ids) > 0 && len(ids) == len(w.Spec.BlockingKeys(args)) {
		args = slices.Concat(args[:len(args)-len(ids)], ids)
	}
	if !w.Deadline.IsZero() && (w.wasSent || w.waited()) {
		args = w.Spec.WithTimeout(args, max(1, time.Until(w.Deadline).Milliseconds()+1))
	}
	w.wasSent = true
	return args
}

// canRetry reports whether a request whose connection has broken can be sent again without taking
// effect twice. silent means that the watchdog has closed the connection: that member may still be
// running, and serve the command at any time.
func (f *Forwarder) canRetry(id uint64, e *ForwardedRequest, address string, silent bool) bool {
	w := e.BlockingWait
	switch {
	case f.ctx.Err() != nil:
		return false
	case e.ReadOnly:
		return w == nil || w.waited()
	case w == nil || !w.statusReported || w.Status.Unserved == nil || silent:
		return false
	}
	f.cluster.sleep(jobEvery) // for the member's last proposals to reach the leader
	if f.cluster.ping(address) {
		return false
	}
	args := e.Commands[0]
	q := peerRequest{Linearizable: true, DB: e.Caller.DB, Args: w.Spec.BlockingKeys(args), Data: w.Spec.ConsumerGroup(args),
		Unserved: w.Status.Unserved}
	outcome, end := make(chan error, 1), time.Now().Add(f.cluster.o.Writer.Timeout())
	f.cluster.runUntil(end, func() {
		_, err := f.cluster.call(id, callTimeout, "UNSERVED", q)
		for err != nil && !isFinalError(err) && time.Now().Before(end) && f.ctx.Err() == nil {
			f.cluster.sleep(retryEvery)
			_, err = f.cluster.call(id, callTimeout, "UNSERVED", q)
		}
		outcome <- err
	})
	return len(outcome) > 0 && <-outcome == nil
}

// awaitLeader delays a blocked write while its shard responds but has no leader, as that shard
// would do for its own clients. It reports whether it has waited.
func (f *Forwarder) awaitLeader(t *slot.Table, id uint64, e *ForwardedRequest) (waited bool) {
	for ; e.BlockingWait.waited() && !e.ReadOnly && !e.BlockingWait.expired() && f.ctx.Err() == nil; waited = true {
		h, fresh := f.cluster.lastHello(id)
		if id == t.Self {
			h.Group, fresh = f.cluster.o.DescribeGroup(), true
		}
		if !fresh || h.HasLeader {
			break
		}
		f.cluster.sleep(retryEvery)
	}
	return waited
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
