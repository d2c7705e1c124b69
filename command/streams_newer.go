package command

import (
	"math"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// Errors of options and commands on streams that Redis 7.0 does not have.
const (
	errIDsNumber    Error = "ERR Parameter `numids` should be greater than 0"
	errIDsCount     Error = "ERR The `numids` parameter must match the number of arguments"
	errOnceSeconds  Error = "ERR invalid duration: it is between 1 and 86400 seconds"
	errOnceMost     Error = "ERR invalid maxsize: it is between 1 and 10000"
	errRetryCount   Error = "ERR Invalid RETRYCOUNT option argument for XNACK"
	errProducer     Error = "ERR IDMP and IDMPAUTO need ids that are not empty"
	errClaimInteger Error = "ERR min-idle-time is not an integer or out of range"
	errClaimNegate  Error = "ERR min-idle-time is negative"
)

// newerStreams are the commands on streams that Redis 7.0 does not have.
func newerStreams() []Spec {
	return []Spec{
		{Name: "XDELEX", Syntax: "key [KEEPREF | DELREF | ACKED] IDS numids id [id ...]", Since: "8.2.0",
			Needs:   keyspace.SemanticsOfNewerStreams,
			Summary: "Deletes one or multiple entries from the stream.", Complexity: "O(1) for each single item to delete in the stream, regardless of the stream size.",
			Arity: AtLeast(5), Keys: KeyAt(1).As("RW delete"), Flags: Fast, Write: xDelEx},
		{Name: "XACKDEL", Syntax: "key group [KEEPREF | DELREF | ACKED] IDS numids id [id ...]", Since: "8.2.0",
			Needs:   keyspace.SemanticsOfNewerStreams,
			Summary: "Acknowledges and conditionally deletes one or multiple entries for a stream consumer group.", Complexity: "O(1) for each entry ID processed.",
			Arity: AtLeast(6), Keys: KeyAt(1).As("RW update delete"), Flags: Fast, Write: xAckDel},
		{Name: "XNACK", Syntax: "key group <SILENT | FAIL | FATAL> IDS numids id [id ...] [RETRYCOUNT count] [FORCE]", Since: "8.8.0",
			Needs:      keyspace.SemanticsOfNewerStreams,
			Summary:    "Releases pending messages back to the group's PEL without acknowledging them, making them available for re-delivery.",
			Complexity: "O(1) for each message ID processed.",
			Arity:      AtLeast(7), Keys: KeyAt(1).As("RW update"), Flags: Fast, Write: xNack},
		{Name: "XCFGSET", Syntax: "key [IDMP-DURATION duration] [IDMP-MAXSIZE maxsize]", Since: "8.6.0",
			Needs:   keyspace.SemanticsOfNewerStreams,
			Summary: "Sets the IDMP configuration parameters for a stream.", Complexity: "O(1)",
			Arity: AtLeast(2), Keys: KeyAt(1).As("RW update"), Flags: Fast, Write: xCfgSet},
	}
}

// refsOf reads argument i as a word that says what happens to a deleted entry's references in groups. ok is false for another word.
func (a args) refsOf(i int) (refs keyspace.Refs, ok bool) {
	switch {
	case a.Is(i, "KEEPREF"):
		return keyspace.RefsStay, true
	case a.Is(i, "DELREF"):
		return keyspace.RefsGo, true
	case a.Is(i, "ACKED"):
		return keyspace.RefsKeep, true
	}
	return 0, false
}

// idBlock reads "IDS numids id [id ...]" from argument i on. next is the index of the argument behind it.
func (a args) idBlock(i int) (ids []keyspace.StreamID, next int, err error) {
	if i+1 >= len(a) {
		return nil, 0, errSyntax
	}
	n, ok := parseInt(a[i+1])
	if !ok || n <= 0 {
		return nil, 0, errIDsNumber
	}
	first := i + 2
	if n > int64(len(a)-first) {
		return nil, 0, errIDsCount
	}
	next = first + int(n)
	ids, err = a[:next].streamIDs(first)
	return ids, next, err
}

// idsAndRefs reads the arguments of XDELEX and XACKDEL from i on.
func (a args) idsAndRefs(i int) (ids []keyspace.StreamID, refs keyspace.Refs, err error) {
	said := false
	for i < len(a) {
		if given, ok := a.refsOf(i); ok && !said {
			refs, said = given, true
			i++
			continue
		}
		if !a.Is(i, "IDS") || ids != nil {
			return nil, 0, errSyntax
		}
		if ids, i, err = a.idBlock(i); err != nil {
			return nil, 0, err
		}
		if i < len(a) && !said {
			if _, ok := a.refsOf(i); !ok {
				return nil, 0, errIDsCount
			}
		}
	}
	if ids == nil {
		return nil, 0, errSyntax
	}
	return ids, refs, nil
}

// Results of XDELEX and XACKDEL for one id.
const (
	entryUnknown = -1
	entryDeleted = 1
	entryNeeded  = 2 // some group still needs the entry, so it stays
)

func unknownEntries(n int) resp.Value {
	list := make([]resp.Value, n)
	for i := range list {
		list[i] = resp.Int(entryUnknown)
	}
	return resp.Array(list...)
}

func xDelEx(c *WriteCall) (resp.Value, error) {
	ids, refs, err := c.idsAndRefs(2)
	if err != nil {
		return resp.None, err
	}
	s, err := c.Tx.Stream(c.At(1))
	if err != nil {
		return resp.None, err
	}
	if !s.Exists() {
		return unknownEntries(len(ids)), nil
	}
	return c.deleteEntries(&s, ids, refs, func(keyspace.StreamID) bool { return true }), nil
}

// deleteEntries deletes entries and replies with a result for each id. Entries that are not wanted count as unknown.
func (c *WriteCall) deleteEntries(s *keyspace.Stream, ids []keyspace.StreamID, refs keyspace.Refs, wanted func(keyspace.StreamID) bool) resp.Value {
	list, deleted := make([]resp.Value, len(ids)), 0
	for i, id := range ids {
		code := entryUnknown
		now := s.Content()
		switch {
		case !wanted(id) || !now.Has(id):
		case refs == keyspace.RefsKeep && now.Referred(id):
			code = entryNeeded
		default:
			code = entryDeleted
			deleted += s.Delete(ids[i : i+1])
		}
		list[i] = resp.Int(int64(code))
	}
	if refs == keyspace.RefsGo {
		s.RemoveRefs(ids)
	}
	if deleted > 0 {
		c.Tx.Notify(keyspace.ClassStream, "xdel", c.At(1))
	}
	return resp.Array(list...)
}

func xAckDel(c *WriteCall) (resp.Value, error) {
	ids, refs, err := c.idsAndRefs(3)
	if err != nil {
		return resp.None, err
	}
	s, err := c.Tx.Stream(c.At(1))
	if err != nil {
		return resp.None, err
	}
	known := false
	if s.Exists() {
		now := s.Content()
		_, known = now.Group(c.At(2))
	}
	if !known {
		return unknownEntries(len(ids)), nil
	}
	acked := make(map[keyspace.StreamID]bool, len(ids))
	e := s.EditPending(c.At(2))
	for _, id := range ids {
		if e.Remove(id) {
			acked[id] = true
		}
	}
	e.Flush()
	return c.deleteEntries(&s, ids, refs, func(id keyspace.StreamID) bool { return acked[id] }), nil
}

// nacking says how XNACK changes the number of deliveries.
type nacking struct {
	mode  string
	retry int64 // the new number; -1 leaves it to the mode
	force bool
}

// deliveries returns the new number for an entry that was delivered n times.
func (o *nacking) deliveries(n uint64) uint64 {
	switch {
	case o.retry >= 0:
		return uint64(o.retry)
	case o.mode == "FATAL":
		return math.MaxInt64
	case o.mode == "SILENT" && n > 0:
		return n - 1
	}
	return n
}

func xNack(c *WriteCall) (resp.Value, error) {
	o := nacking{retry: -1}
	for _, mode := range [...]string{"SILENT", "FAIL", "FATAL"} {
		if c.Is(3, mode) {
			o.mode = mode
		}
	}
	if o.mode == "" || !c.Is(4, "IDS") {
		return resp.None, errSyntax
	}
	ids, i, err := c.idBlock(4)
	if err != nil {
		return resp.None, err
	}
	for ; i < c.Len(); i++ {
		switch {
		case c.Is(i, "FORCE"):
			o.force = true
		case c.Is(i, "RETRYCOUNT") && i+1 < c.Len():
			i++
			var ok bool
			if o.retry, ok = parseInt(c.At(i)); !ok || o.retry < 0 {
				return resp.None, errRetryCount
			}
		default:
			return resp.None, errSyntax
		}
	}
	s, err := c.Tx.Stream(c.At(1))
	if err != nil {
		return resp.None, err
	}
	g, err := c.claimFrom(s)
	if err != nil {
		return resp.None, err
	}
	now, e, n := s.Content(), s.EditPending(g.Name), int64(0)
	for _, id := range ids {
		q := keyspace.StreamPending{ID: id}
		if p := e.Find(id); p != nil {
			q.Deliveries = o.deliveries(p.Deliveries)
		} else if o.force && now.Has(id) {
			q.Deliveries = o.deliveries(0)
		} else {
			continue
		}
		e.Put(q)
		n++
	}
	e.Flush()
	return resp.Int(n), nil
}

func xCfgSet(c *WriteCall) (resp.Value, error) {
	var seconds, most int64
	for i := 2; i < c.Len(); i += 2 {
		if i+1 == c.Len() {
			return resp.None, errSyntax
		}
		n, ok := parseInt(c.At(i + 1))
		switch {
		case c.Is(i, "IDMP-DURATION"):
			if seconds = n; !ok || n < 1 || n > keyspace.OnceSecondsMax {
				return resp.None, errOnceSeconds
			}
		case c.Is(i, "IDMP-MAXSIZE"):
			if most = n; !ok || n < 1 || n > keyspace.OnceMostMax {
				return resp.None, errOnceMost
			}
		default:
			return resp.None, errSyntax
		}
	}
	if seconds == 0 && most == 0 {
		return resp.None, errSyntax
	}
	s, err := c.Tx.Stream(c.At(1))
	if err != nil {
		return resp.None, err
	}
	if !s.Exists() {
		return resp.None, errNoSuchKey
	}
	s.SetOnce(uint64(seconds), uint64(most))
	return resp.OK(), nil
}

// newerOption reads an option of XADD or XTRIM that Redis 7.0 does not have. It returns how many arguments the option has, or 0 for another
// one.
func (o *streamAdding) newerOption(a args, i int, adds bool) (n int, err error) {
	if refs, ok := a.refsOf(i); ok {
		o.trim.Refs, o.newer = refs, true
		return 1, nil
	}
	more := len(a) - 1 - i
	switch {
	case adds && a.Is(i, "IDMPAUTO") && more > 0:
		o.producer, n = a[i+1], 2
	case adds && a.Is(i, "IDMP") && more > 1:
		o.producer, o.sent, n = a[i+1], a[i+2], 3
		if len(o.sent) == 0 {
			err = errProducer
		}
	default:
		return 0, nil
	}
	if o.newer = true; len(o.producer) == 0 {
		err = errProducer
	}
	return n, err
}

// delivered returns the number of deliveries after one more. An entry that XNACK has marked as fatal keeps its mark.
func (c *WriteCall) delivered(n uint64) uint64 {
	if n == math.MaxInt64 && c.Tx.Since(keyspace.SemanticsOfNewerStreams) {
		return n
	}
	return n + 1
}

// claimMillis reads the time of XREADGROUP's CLAIM.
func (a args) claimMillis(i int) (int64, error) {
	ms, ok := parseInt(a[i])
	switch {
	case !ok:
		return 0, errClaimInteger
	case ms < 0:
		return 0, errClaimNegate
	}
	return ms, nil
}

// putClaimed adds an entry to the reply of an XREADGROUP with CLAIM. Behind the fields come the time for which the entry was idle, and how
// often it was delivered before.
func putClaimed(reply *resp.Reply, e *keyspace.StreamEntry, idle, deliveries int64) {
	reply.Array(4)
	putEntryParts(reply, e)
	reply.Put(resp.Int(idle))
	reply.Put(resp.Int(deliveries))
}

// putIdle adds the claimed entries to the reply.
func (c *WriteCall) putIdle(reply *resp.Reply, now *keyspace.StreamContent, idle []keyspace.StreamPending) {
	if c.Unheard {
		for i := range idle {
			now.One(idle[i].ID, nil)
		}
		return
	}
	var entry keyspace.StreamEntry
	for i := range idle {
		p := &idle[i]
		now.One(p.ID, &entry)
		putClaimed(reply, &entry, max(c.Tx.Now()-p.Delivered, 0), int64(p.Deliveries))
	}
}

// takeIdle gives the claimed entries to the consumer.
func (c *WriteCall) takeIdle(s *keyspace.Stream, r *streamReading, idle []keyspace.StreamPending) {
	e := s.EditPending(r.group)
	for _, p := range idle {
		e.Put(keyspace.StreamPending{ID: p.ID, Consumer: r.consumer, Delivered: c.Tx.Now(), Deliveries: c.delivered(p.Deliveries)})
	}
	e.Flush()
}

// readGroupNothing answers XREADGROUP if it asks for new entries only and there are none.
func readGroupNothing(c *ReadCall) (resp.Value, bool) {
	r, err := c.streamReading(true)
	if err != nil {
		return resp.None, false
	}
	for i, key := range r.keys {
		if string(r.ids[i]) != ">" {
			return resp.None, false
		}
		if n, err := c.View.GroupReady(key, r.group); err != nil || n > 0 {
			return resp.None, false
		}
		if r.claims && c.View.GroupIdle(key, r.group, r.claim) {
			return resp.None, false
		}
	}
	return resp.NullArray(), true
}

// Claims reports whether a command that waits for entries also takes those that other consumers have had for too long.
func (s *Spec) Claims(argv [][]byte) bool {
	if s.Group != streamGroup || s.Write == nil {
		return false
	}
	r, err := args(argv).streamReading(true)
	return err == nil && r.claims
}

// onceInfo returns what XINFO STREAM shows of a stream whose producers can send entries again, or nothing for other streams.
func onceInfo(s *keyspace.StreamContent) (list []resp.Value) {
	o, ok := s.Once()
	if !ok {
		return nil
	}
	producers, ids := s.OnceCounts()
	for _, f := range [...]struct {
		name  string
		value uint64
	}{
		{"idmp-duration", o.Seconds}, {"idmp-maxsize", o.Most}, {"pids-tracked", uint64(producers)}, {"iids-tracked", uint64(ids)},
		{"iids-added", o.Added}, {"iids-duplicates", o.Duplicates},
	} {
		list = append(list, resp.BulkString(f.name), resp.Int(int64(f.value)))
	}
	return list
}
