package command

import (
	"fmt"
	"math"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// Errors of options and commands on streams that Redis 7.0 does not have.
const (
	errIDsNumber    Error = "ERR Number of IDs must be a positive integer"
	errIDsCount     Error = "ERR The `numids` parameter must match the number of arguments"
	errIDsMissing   Error = "ERR IDS option is required"
	errNackMode     Error = "ERR mode must be SILENT, FAIL, or FATAL"
	errNackNumber   Error = "ERR numids must be a positive integer"
	errNackCount    Error = "ERR number of IDs doesn't match numids"
	errNackMissing  Error = "ERR syntax error, expected IDS keyword"
	errRetryCount   Error = "ERR Invalid RETRYCOUNT value, must be >= 0"
	errClaimInteger Error = "ERR min-idle-time is not an integer or out of range"
	errClaimNegate  Error = "ERR min-idle-time must be a positive integer"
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
		{Name: "XIDMPRECORD", Syntax: "key producer-id idempotent-id stream-id", Since: "8.6.2",
			Needs:   keyspace.SemanticsOfRedis8,
			Summary: "Notes a producer's own id of an entry that exists. Append-only files of Redis have it.", Complexity: "O(1)",
			Arity: Exactly(5), Keys: KeyAt(1).As("RW update"), Flags: DenyOOM | Fast, Write: xIdmpRecord},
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

// idBlock returns the ids of "IDS numids id [id ...]" at argument i, as they were sent. The commands have different errors for numids.
func (a args) idBlock(i int, wrongNumber, wrongCount Error) (args, error) {
	n, ok := parseInt(a[i+1])
	if !ok || n <= 0 {
		return nil, wrongNumber
	}
	if n > int64(len(a)-i-2) {
		return nil, wrongCount
	}
	return a[i+2:][:n], nil
}

// idsAndRefs reads the arguments of XDELEX and XACKDEL from i on. Redis checks the ids only if it has found their stream and group.
func (c *WriteCall) idsAndRefs(i int, found bool) (ids []keyspace.StreamID, refs keyspace.Refs, err error) {
	var block args
	said := false
	for ; i < c.Len(); i++ {
		if given, ok := c.refsOf(i); ok && !said {
			refs, said = given, true
			continue
		}
		if !c.Is(i, "IDS") || i+1 == c.Len() {
			return nil, 0, errSyntax
		}
		if block, err = c.idBlock(i, errIDsNumber, errIDsCount); err != nil {
			return nil, 0, err
		}
		i += 1 + len(block)
	}
	if block == nil {
		return nil, 0, errIDsMissing
	}
	if !found {
		return make([]keyspace.StreamID, len(block)), refs, nil
	}
	ids, err = block.streamIDs(0)
	return ids, refs, err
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
	if err := c.checkAsRelease2(release2XDelEx); err != nil {
		return resp.None, err
	}
	s, err := c.Tx.Stream(c.At(1))
	if err != nil {
		return resp.None, err
	}
	ids, refs, err := c.idsAndRefs(2, s.Exists())
	if err != nil || !s.Exists() {
		return unknownEntries(len(ids)), err
	}
	return c.deleteEntries(&s, ids, refs, nil), nil
}

// deleteEntries deletes entries and replies with a result for each id. acked has the ids that XACKDEL has acknowledged; the others count as unknown.
// It is nil for XDELEX.
func (c *WriteCall) deleteEntries(s *keyspace.Stream, ids []keyspace.StreamID, refs keyspace.Refs, acked map[keyspace.StreamID]bool) resp.Value {
	list, deleted, asRedis := make([]resp.Value, len(ids)), 0, c.Tx.Since(keyspace.SemanticsOfRedis8)
	var unreferred []keyspace.StreamID
	for i, id := range ids {
		code, wanted := entryUnknown, acked == nil || acked[id]
		now := s.Content()
		switch {
		case !wanted || !asRedis && !now.Has(id):
		case refs == keyspace.RefsKeep && now.Referred(id):
			code = entryNeeded
		case now.Has(id) || acked != nil:
			code = entryDeleted
			deleted += s.Delete(ids[i : i+1])
		}
		if refs == keyspace.RefsGo && (wanted || !asRedis) {
			unreferred = append(unreferred, id)
		}
		if asRedis {
			delete(acked, id) // an id that is named again is not pending any more
		}
		list[i] = resp.Int(int64(code))
	}
	s.RemoveRefs(unreferred)
	if deleted > 0 {
		c.Tx.Notify(keyspace.ClassStream, "xdel", c.At(1))
	}
	return resp.Array(list...)
}

func xAckDel(c *WriteCall) (resp.Value, error) {
	if err := c.checkAsRelease2(release2XAckDel); err != nil {
		return resp.None, err
	}
	s, err := c.Tx.Stream(c.At(1))
	if err != nil {
		return resp.None, err
	}
	_, missing := c.claimFrom(s)
	ids, refs, err := c.idsAndRefs(3, missing == nil)
	if err != nil || missing != nil {
		return unknownEntries(len(ids)), err
	}
	acked := make(map[keyspace.StreamID]bool, len(ids))
	e := s.EditPending(c.At(2))
	for _, id := range ids {
		if e.Remove(id) {
			acked[id] = true
		}
	}
	e.Flush()
	return c.deleteEntries(&s, ids, refs, acked), nil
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

// nackOptions reads the arguments of XNACK behind the group.
func (c *WriteCall) nackOptions() (o nacking, ids []keyspace.StreamID, err error) {
	o.retry = -1
	for _, mode := range [...]string{"SILENT", "FAIL", "FATAL"} {
		if c.Is(3, mode) {
			o.mode = mode
		}
	}
	if o.mode == "" {
		return o, nil, errNackMode
	}
	var block args
	for i := 4; i < c.Len() && err == nil; i++ {
		switch more := i+1 < c.Len(); {
		case c.Is(i, "IDS") && more:
			block, err = c.idBlock(i, errNackNumber, errNackCount)
			i += 1 + len(block)
		case c.Is(i, "FORCE"):
			o.force = true
		case c.Is(i, "RETRYCOUNT") && more:
			i++
			if o.retry, err = c.Int(i); err == nil && o.retry < 0 {
				err = errRetryCount
			}
		default:
			err = Error(fmt.Sprintf("ERR Unrecognized XNACK option '%s'", cString(c.At(i))))
		}
	}
	if err == nil && block == nil {
		err = errNackMissing
	}
	if err == nil {
		ids, err = block.streamIDs(0)
	}
	return o, ids, err
}

func xNack(c *WriteCall) (resp.Value, error) {
	if err := c.checkAsRelease2(release2XNack); err != nil {
		return resp.None, err
	}
	s, err := c.Tx.Stream(c.At(1))
	if err != nil {
		return resp.None, err
	}
	g, err := c.claimFrom(s)
	if err != nil {
		return resp.None, err
	}
	o, ids, err := c.nackOptions()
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
		if o.producer, n = a[i+1], 2; len(o.producer) == 0 {
			err = errAutoProducer
		}
	case adds && a.Is(i, "IDMP") && more > 1:
		if o.producer, o.sent, n = a[i+1], a[i+2], 3; len(o.producer) == 0 {
			err = errProducer
		} else if len(o.sent) == 0 {
			err = errSent
		}
	default:
		return 0, nil
	}
	o.newer = true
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
