package command

import (
	"fmt"
	"math"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

const errClaimCount Error = "ERR COUNT must be > 0"

func streamPendings() []Spec {
	return []Spec{
		{Name: "XPENDING",
			Syntax:     "key group [[IDLE min-idle-time] start end count [consumer]]",
			Summary:    "Summarize or list what a group has delivered without an acknowledgment.",
			Complexity: "O(C) for the summary of C consumers; O(P) for a list that visits P pending entries.",
			Arity:      AtLeast(3), Keys: KeyAt(1), Tips: []string{"nondeterministic_output"},
			Read: xPending},
		{Name: "XCLAIM",
			Syntax: "key group consumer min-idle-time id [id ...] [IDLE ms] [TIME unix-time-milliseconds] [RETRYCOUNT count] [FORCE] " +
				"[JUSTID] [LASTID lastid]",
			Summary:    "Hand the named pending entries to a consumer, if they have been idle long enough.",
			Complexity: "O(M log N) for M given IDs, of N entries.",
			Arity:      AtLeast(6), Keys: KeyAt(1).As("RW update"), Flags: Fast, Tips: []string{"nondeterministic_output"},
			Write: xClaim, WriteSize: PerElement(1)},
		{Name: "XAUTOCLAIM", SinceVersion: "6.2.0",
			Syntax:     "key group consumer min-idle-time start [COUNT count] [JUSTID]",
			Summary:    "Search a group's pending entries for idle ones, and hand them to a consumer.",
			Complexity: "O(M log N) for M visited entries, of N in the stream.",
			Arity:      AtLeast(6), Keys: KeyAt(1).As("RW delete"), Flags: Fast, Tips: []string{"nondeterministic_output"},
			Write: xAutoClaim, WriteSize: Pops(autoClaimCount)},
	}
}

func xPending(c *ReadCall) (resp.Value, error) {
	idle, at := int64(0), 3
	if c.Len() > 3 {
		if c.Is(3, "IDLE") && c.Len() > 4 {
			var err error
			if idle, err = c.Int(4); err != nil {
				return resp.None, err
			}
			at = 5
		}
		if c.Len() < at+3 || c.Len() > 9 {
			return resp.None, errSyntax
		}
	}
	var from, to keyspace.StreamID
	count := int64(0)
	if c.Len() > 3 {
		var err error
		if count, err = c.Int(at + 2); err != nil {
			return resp.None, err
		}
		if from, to, err = c.interval(at, at+1); err != nil {
			return resp.None, err
		}
	}
	s, ok, err := c.View.Stream(c.At(1))
	if err != nil {
		return resp.None, err
	}
	if ok {
		_, ok = s.Group(c.At(2))
	}
	if !ok {
		return resp.None, noKeyOrGroup(c.At(1), c.At(2), "")
	}
	if c.Len() == 3 {
		if c.View.DeferLongRead(s.SummaryLen()) {
			return resp.None, nil
		}
		return pendingSummary(&s, c.At(2)), nil
	}
	var consumer []byte
	if c.Len() > at+3 {
		if consumer = c.At(at + 3); s.IsKnownIdle(c.At(2), consumer) {
			return resp.Array(), nil
		}
	}
	entriesMax := count
	if idle > 0 { // it may pass any number of entries
		entriesMax = math.MaxInt64
	}
	if s.DeferPendingRead(c.At(2), consumer, entriesMax) {
		return resp.None, nil
	}
	now := c.View.Clock()
	list := c.newListReply(0)
	if count > 0 {
		s.PendingOf(c.At(2), consumer, from, to, func(p *keyspace.PendingEntry) bool {
			idleTime := max(now-p.DeliveredAtMillis, 0)
			fits := idleTime >= idle
			if p.Released() {
				idleTime = -1
			}
			if (consumer == nil || string(p.Consumer) == string(consumer)) && fits {
				c.View.ChargeReplies(5)
				list.addArray(streamIDBulk(p.ID), resp.Bulk(p.Consumer), resp.Int(idleTime), resp.Int(int64(p.DeliveryCount)))
			}
			return int64(list.count) < count
		})
	}
	return list.array(), nil
}

// pendingSummary returns how many entries a group has not acknowledged, in total and for each
// consumer.
func pendingSummary(s *keyspace.StreamReader, group []byte) resp.Value {
	sum := s.PendingSummary(group)
	if sum.Count == 0 {
		return resp.Array(resp.Int(0), resp.Null(), resp.Null(), resp.NullArray())
	}
	var list []resp.Value
	for _, m := range s.Consumers(group) {
		if n := sum.CountByConsumer[string(m.Name)]; n > 0 {
			list = append(list, resp.Array(resp.Bulk(m.Name), resp.BulkString(fmt.Sprint(n))))
		}
	}
	return resp.Array(resp.Int(int64(sum.Count)), streamIDBulk(sum.FirstID), streamIDBulk(sum.LastID), resp.Array(list...))
}

// claimOptions says how XCLAIM and XAUTOCLAIM change a pending entry.
type claimOptions struct {
	minIdleMillis      int64
	deliveryTimeMillis int64 // the new delivery time
	retryCount         int64 // the new delivery count; -1 increments it
	force              bool  // claim the entry even if it is not pending
	justID             bool  // reply with ids only, and do not count a delivery
}

// claimResult is the result of claiming one entry.
type claimResult uint8

const (
	claimUnchanged claimResult = iota + 1 // the entry stays as it is
	claimDeleted                          // the entry is no longer in the stream, so it was removed from the pending list
	claimChanged                          // the entry belongs to the consumer now
)

// claim gives a pending entry to a consumer. The caller has to make sure that the consumer exists
// afterwards.
func (o *claimOptions) claim(
	c *WriteCall, s *keyspace.StreamReader, e *keyspace.PendingEntryEditor, id keyspace.StreamID, consumer []byte,
) claimResult {
	p := e.Find(id)
	if !s.Has(id) {
		if p != nil {
			e.Remove(id)
			return claimDeleted
		}
		return claimUnchanged
	}
	q := keyspace.PendingEntry{ID: id, Consumer: consumer, DeliveredAtMillis: o.deliveryTimeMillis, DeliveryCount: 1}
	switch {
	case p == nil && !o.force, p != nil && o.minIdleMillis > 0 && c.Tx.Now()-p.DeliveredAtMillis < o.minIdleMillis:
		return claimUnchanged
	case p != nil:
		q.DeliveryCount = p.DeliveryCount
	}
	if o.retryCount >= 0 {
		q.DeliveryCount = uint64(o.retryCount)
	} else if !o.justID {
		q.DeliveryCount = c.incrDeliveries(q.DeliveryCount)
	}
	e.Put(q)
	return claimChanged
}

func xClaim(c *WriteCall) (resp.Value, error) {
	s, err := c.readStream(c.At(1))
	if err != nil {
		return resp.None, err
	}
	g, err := c.claimFrom(s)
	if err != nil {
		return resp.None, err
	}
	o := claimOptions{retryCount: -1, deliveryTimeMillis: c.Tx.Now()}
	var ok bool
	if o.minIdleMillis, ok = parseInt(c.At(4)); !ok {
		return resp.None, Error("ERR Invalid min-idle-time argument for XCLAIM")
	}
	at := 5
	ids := make([]keyspace.StreamID, 0, c.Len()-at)
	for ; at < c.Len(); at++ {
		id, err := streamID(c.At(at), 0)
		if err != nil {
			break
		}
		ids = append(ids, id)
	}
	last, err := c.claimOptions(at, &o)
	if err != nil {
		return resp.None, err
	}
	if last.Compare(g.LastDeliveredID) > 0 {
		g.LastDeliveredID = last
		s.PutGroup(&g)
	}
	content, e := s.Content(), s.EditPending(g.Name)
	got := ids[:0]
	for _, id := range ids {
		if o.claim(c, &content, e, id, c.At(3)) == claimChanged {
			got = append(got, id)
		}
	}
	e.Flush()
	return c.claimReply(&s, g.Name, got, o.justID), nil
}

// claimFrom returns the group from which entries are claimed.
func (c *WriteCall) claimFrom(s keyspace.StreamWriter) (g keyspace.StreamGroup, err error) {
	ok := false
	if s.Exists() {
		content := s.Content()
		g, ok = content.Group(c.At(2))
	}
	if !ok {
		return g, noKeyOrGroup(c.At(1), c.At(2), "")
	}
	g.Name = c.At(2)
	return g, nil
}

func (c *WriteCall) claimOptions(at int, o *claimOptions) (last keyspace.StreamID, err error) {
	for ; at < c.Len(); at++ {
		more := at+1 < c.Len()
		number := func(name string) (int64, error) {
			at++
			n, ok := parseInt(c.At(at))
			if !ok {
				return 0, Error("ERR Invalid " + name + " option argument for XCLAIM")
			}
			return n, nil
		}
		switch {
		case c.Is(at, "FORCE"):
			o.force = true
		case c.Is(at, "JUSTID"):
			o.justID = true
		case more && c.Is(at, "IDLE"):
			if o.deliveryTimeMillis, err = number("IDLE"); err == nil {
				o.deliveryTimeMillis = c.Tx.Now() - o.deliveryTimeMillis
			}
		case more && c.Is(at, "TIME"):
			o.deliveryTimeMillis, err = number("TIME")
		case more && c.Is(at, "RETRYCOUNT"):
			o.retryCount, err = number("RETRYCOUNT")
		case more && c.Is(at, "LASTID"):
			at++
			last, err = streamID(c.At(at), 0)
		default:
			return last, Error(fmt.Sprintf("ERR Unrecognized XCLAIM option '%s'", cString(c.At(at))))
		}
		if err != nil {
			return last, err
		}
	}
	if o.deliveryTimeMillis < 0 || o.deliveryTimeMillis > c.Tx.Now() {
		o.deliveryTimeMillis = c.Tx.Now()
	}
	return last, nil
}

// claimReply returns the claimed entries for the reply, and records that the consumer was active.
func (c *WriteCall) claimReply(s *keyspace.StreamWriter, group []byte, got []keyspace.StreamID, justID bool) resp.Value {
	content := s.Content()
	if _, had := content.Consumer(group, c.At(3)); had || len(got) > 0 || c.Tx.Since(keyspace.SemanticsOfIdleConsumers) {
		c.touchConsumer(s, c.At(1), group, c.At(3), len(got) > 0)
	}
	var reply resp.Reply
	reply.Reset(c.Proto)
	reply.Array(len(got))
	var entry keyspace.StreamEntry
	content = s.Content()
	for _, id := range got {
		if justID {
			putID(&reply, id)
		} else if c.DiscardReply {
			content.ReadEntry(id, nil)
		} else if content.ReadEntry(id, &entry) {
			putEntry(&reply, &entry)
		}
	}
	return reply.Value()
}

// autoClaimScanFactor is how many pending entries XAUTOCLAIM looks at for each one that it may
// claim.
const autoClaimScanFactor = 10

func xAutoClaim(c *WriteCall) (resp.Value, error) {
	s, lookupErr := c.readStream(c.At(1)) // before the options, since this counts as a read even if they are invalid
	o := claimOptions{retryCount: -1, deliveryTimeMillis: c.Tx.Now()}
	var ok bool
	if o.minIdleMillis, ok = parseInt(c.At(4)); !ok {
		return resp.None, Error("ERR Invalid min-idle-time argument for XAUTOCLAIM")
	}
	from, err := c.intervalEnd(5, 0, errStart, keyspace.StreamID.Next)
	if err != nil {
		return resp.None, err
	}
	count := int64(100)
	for i := 6; i < c.Len(); i++ {
		switch {
		case i+1 < c.Len() && c.Is(i, "COUNT"):
			i++
			if count, ok = parseInt(c.At(i)); !ok || count < 1 || count > countAll/16 {
				return resp.None, errClaimCount
			}
		case c.Is(i, "JUSTID"):
			o.justID = true
		default:
			return resp.None, errSyntax
		}
	}
	if lookupErr != nil {
		return resp.None, lookupErr
	}
	g, err := c.claimFrom(s)
	if err != nil {
		return resp.None, err
	}
	content := s.Content()
	attempts := count * autoClaimScanFactor
	var ids, gone []keyspace.StreamID
	next := keyspace.StreamID{}
	content.Pending(g.Name, from, keyspace.StreamIDMax(), func(p *keyspace.PendingEntry) bool {
		if attempts == 0 || count == 0 {
			next = p.ID
			return false
		}
		attempts--
		if !content.Has(p.ID) || o.minIdleMillis <= 0 || c.Tx.Now()-p.DeliveredAtMillis >= o.minIdleMillis {
			ids = append(ids, p.ID)
			count--
		}
		return true
	})
	e, got := s.EditPending(g.Name), ids[:0]
	for _, id := range ids {
		switch o.claim(c, &content, e, id, c.At(3)) {
		case claimChanged:
			got = append(got, id)
		case claimDeleted:
			gone = append(gone, id)
		}
	}
	e.Flush()
	deleted := make([]resp.Value, len(gone))
	for i, id := range gone {
		deleted[i] = streamIDBulk(id)
	}
	return resp.Array(streamIDBulk(next), c.claimReply(&s, g.Name, got, o.justID), resp.Array(deleted...)), nil
}
