package watch

import (
	"errors"
	"math"
	"slices"
	"strconv"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// Request is an XREAD call on the change feed. While the client waits, the feed's lock protects the
// client's position. Before that, the position belongs to the goroutine that reads the feed for the
// client.
type Request struct {
	client   Client
	proto    resp.Protocol
	count    int
	names    []nameRead
	keyBytes []byte // equal for requests that get the same reply
	key      string // keyBytes as a map key; set by Wait

	looking  bool // Client.Look is running or scheduled
	answered bool // the reply is on its way
	refused  bool // the reply is an error, so the position means nothing
}

// Client is the client that sends a Request.
type Client interface {
	ID() uint64
	// Look calls find, which reads the feed. Then it answers the client or lets the client wait
	// again. Look is called on its own goroutine.
	Look(find func() error)
}

// nameRead is one name of an XREAD call, and how far the feed was read for it.
type nameRead struct {
	Name
	text     []byte        // as the client wrote it
	lastID   mvcc.Revision // the id that the client passed, or the last id that it was sent
	readUpTo mvcc.Revision // position up to which the feed was read
	out      []byte        // encoded entries that were found and not yet sent
	n        int           // number of entries in out
	last     mvcc.Revision // id of the last entry in out
}

// NewRequest returns a request without names. After count changes, a reply ends with the current
// revision.
func NewRequest(client Client, count int, proto resp.Protocol) *Request {
	return &Request{client: client, proto: proto, count: count, keyBytes: []byte(strconv.Itoa(count) + " " + strconv.Itoa(int(proto)))}
}

// Add adds a name to the request. text is the name as the client wrote it. The request keeps both
// without copying them.
func (q *Request) Add(name Name, text []byte) {
	q.names = append(q.names, nameRead{Name: name, text: text})
	q.keyBytes = append(append(strconv.AppendInt(append(q.keyBytes, ' '), int64(len(text)), 10), ' '), text...)
}

// Client returns the client that sent the request.
func (q *Request) Client() Client { return q.client }

// First reads the feed for a new call. It starts after the ids that the client passed. If these are
// the same as before, it starts after the changes that were already read for the client. stale
// allows ids of revisions that this node has yet to apply.
func (l *Feed) First(q *Request, ids [][]byte, stale bool) error {
	now, _ := l.Revisions()
	for i := range q.names {
		id, err := command.ParseChangeID(ids[i], now)
		if err != nil {
			return err
		}
		if id.Main > now && !stale {
			return mvcc.ErrFuture
		}
		q.names[i].lastID, q.names[i].readUpTo = id, id
	}
	l.register(q)
	return l.readAll(q)
}

// readAll reads the feed until each name of a request has enough changes for a reply, or has
// reached the end. The names share each block, so the feed is read once however many they are.
func (l *Feed) readAll(q *Request) error {
	var r keyspace.ChangeReader
	var e readBudget
	open := make([]*nameRead, len(q.names))
	for i := range open {
		open[i] = &q.names[i]
	}
	for len(open) > 0 {
		b, err := l.find(&r, combinedRead(open))
		if errors.Is(err, mvcc.ErrFuture) { // a READONLY client may have seen newer revisions on another node
			return nil
		}
		if err != nil || b == nil {
			return err
		}
		e.chargeNames(len(open), len(b.List))
		open = slices.DeleteFunc(open, func(v *nameRead) bool {
			return l.budgetError(&e) == nil && v.readUpTo.Compare(EndOf(b.To)) < 0 && v.collect(b, q.count, &e)
		})
		if err := l.budgetError(&e); err != nil {
			return err
		}
		if l.isClosed() {
			return errClosed
		}
	}
	return nil
}

// combinedRead returns the earliest position of some names, with options that cover what any of
// them needs.
func combinedRead(names []*nameRead) *nameRead {
	all := &nameRead{Name: Name{Keys: true}, readUpTo: names[0].readUpTo}
	for _, v := range names {
		all.Prev, all.Keys = all.Prev || v.Prev, all.Keys && v.Keys
		if v.readUpTo.Compare(all.readUpTo) < 0 {
			all.readUpTo = v.readUpTo
		}
	}
	return all
}

// budgetError returns the error for a read that has exceeded its budget, or nil.
func (l *Feed) budgetError(e *readBudget) error {
	switch {
	case e.exhausted():
		return keyspace.ErrTooSlow
	case e.bytes > 0 && l.tooLong(e.bytes):
		return command.ReplyTooLong
	}
	return nil
}

// find returns the next changes after the position of v, from the ring if it has them and otherwise
// from the store. It returns nil at the end of the feed.
func (l *Feed) find(r *keyspace.ChangeReader, v *nameRead) (*Block, error) {
	if b := l.ring.Find(v.readUpTo, v.Prev); b != nil {
		return b, nil
	}
	r.WithOld, r.KeysOnly = v.Prev, v.Name.Keys
	b, err := l.read(r, v.readUpTo)
	if err != nil || EndOf(b.To) == v.readUpTo {
		return nil, err
	}
	return b, nil
}

// collect adds the changes of a block that the name selects, and reports whether there are enough
// for a reply. It stops only at the end of a revision.
func (v *nameRead) collect(b *Block, count int, e *readBudget) (enough bool) {
	list := b.ChangesAfter(v.readUpTo)
	for i := range list {
		c := &list[i]
		if i > 0 && c.Rev.Main != list[i-1].Rev.Main && (v.n >= count || len(v.out) >= replyBytesMax) {
			v.readUpTo = EndOf(list[i-1].Rev.Main)
			return true
		}
		if v.selects(b, c, e) {
			before := len(v.out)
			v.out = appendChange(v.out, &v.Name, b, c)
			e.bytes += len(v.out) - before
			v.n, v.last = v.n+1, c.Rev
		}
	}
	v.readUpTo = EndOf(b.To)
	return v.n >= count || len(v.out) >= replyBytesMax
}

// Reply returns the encoded reply with the changes that First or Client.Look has found, or nil if
// there is nothing to send. final is set if the call ends now in any case. Then names with the
// progress option get a progress entry even if no changes were found.
func (l *Feed) Reply(q *Request, final bool) []byte {
	reply := q.reply(final)
	if final || reply != nil {
		l.savePosition(q)
	}
	return reply
}

// reply returns the encoded reply with the changes that were found, or nil if there is nothing to
// send. A progress entry alone is sent only if final is set. reply then forgets these changes, and
// expects the client to continue after them.
func (q *Request) reply(final bool) []byte {
	n := 0
	for i := range q.names {
		if q.names[i].hasEntries(final) {
			n++
		}
	}
	if n == 0 {
		return nil
	}
	var out []byte
	if q.proto == resp.RESP3 {
		out = resp.AppendHeader(out, '%', n)
	} else {
		out = resp.AppendHeader(out, '*', n)
	}
	for i := range q.names {
		v := &q.names[i]
		if !v.hasEntries(final) {
			continue
		}
		if q.proto != resp.RESP3 {
			out = resp.AppendHeader(out, '*', 2)
		}
		out = resp.AppendBulk(out, v.text)
		if v.Progress && v.readUpTo.Sub == math.MaxUint32 {
			v.n, v.last = v.n+1, v.readUpTo
			v.out = appendProgress(v.out, v.readUpTo)
		}
		out = append(resp.AppendHeader(out, '*', v.n), v.out...)
		v.lastID, v.out, v.n = v.last, nil, 0
	}
	return out
}

// hasEntries reports whether a reply has entries for the name.
func (v *nameRead) hasEntries(final bool) bool {
	return v.n > 0 || final && v.Progress && v.readUpTo != v.lastID && v.readUpTo.Sub == math.MaxUint32
}

// copyAt returns a copy of the request for a client that has read the feed up to the position
// known.
func (q *Request) copyAt(known mvcc.Revision) *Request {
	c := *q
	c.names = make([]nameRead, len(q.names))
	for i := range q.names {
		c.names[i] = nameRead{Name: q.names[i].Name, text: q.names[i].text, readUpTo: known}
	}
	return &c
}

// collect adds the changes of a block that the names of a waiting request select. It returns the
// reply, or nil if there is nothing to send.
func (l *Feed) collect(q *Request, b *Block) (reply []byte) {
	var e readBudget
	for i := range q.names {
		if v := &q.names[i]; v.readUpTo.Compare(EndOf(b.To)) < 0 {
			v.collect(b, q.count, &e)
		}
		if err := l.budgetError(&e); err != nil {
			q.refused = true
			return command.ErrorReply(err).Append(nil, q.proto)
		}
	}
	return q.reply(false)
}

// isAt reports whether the feed was read exactly up to rev for all names of the request.
func (q *Request) isAt(rev mvcc.Revision) bool {
	for i := range q.names {
		if q.names[i].readUpTo != rev {
			return false
		}
	}
	return true
}

// lacksOldValues reports whether the request wants previous values and the block has none.
func (q *Request) lacksOldValues(b *Block) bool {
	for i := range q.names {
		if q.names[i].Prev && !b.HasOldValues {
			return true
		}
	}
	return false
}

// copyPosition sets the position of the request to that of o, which got the same reply.
func (q *Request) copyPosition(o *Request) {
	q.refused = o.refused
	for i := range q.names {
		v, from := &q.names[i], &o.names[i]
		if v.readUpTo = from.readUpTo; from.lastID != (mvcc.Revision{}) {
			v.lastID = from.lastID
		}
	}
}
