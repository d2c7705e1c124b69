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
	client        Client
	proto         resp.Protocol
	entriesMax    int
	feedKeyReads  []feedKeyRead
	dedupKeyBytes []byte // equal for requests that get the same reply
	dedupKey      string // dedupKeyBytes as a map key; set by Wait

	readInProgress bool // Client.Look is running or scheduled
	answered       bool // the reply is on its way
	replyIsError   bool // the reply is an error, so the position means nothing
}

// Client is the client that sends a Request.
type Client interface {
	ID() uint64
	// Look calls find, which reads the feed. Then it answers the client or lets the client wait
	// again. Look is called on its own goroutine.
	Look(find func() error)
}

// feedKeyRead is one name of an XREAD call, and how far the feed was read for it.
type feedKeyRead struct {
	FeedKey
	rawFeedKey     []byte        // as the client wrote it
	lastReceivedID mvcc.Revision // the id that the client passed, or the last id that it was sent
	readUpToRev    mvcc.Revision // position up to which the feed was read
	unsentEntries  []byte        // encoded entries that were found and not yet sent
	unsentCount    int           // number of entries in unsentEntries
	lastUnsentID   mvcc.Revision // id of the last entry in unsentEntries
}

// NewRequest returns a request without names. After count changes, a reply ends with the current
// revision.
func NewRequest(client Client, count int, proto resp.Protocol) *Request {
	return &Request{
		client: client, proto: proto, entriesMax: count, dedupKeyBytes: []byte(strconv.Itoa(count) + " " + strconv.Itoa(int(proto))),
	}
}

// Add adds a name to the request. text is the name as the client wrote it. The request keeps both
// without copying them.
func (r *Request) Add(name FeedKey, text []byte) {
	r.feedKeyReads = append(r.feedKeyReads, feedKeyRead{FeedKey: name, rawFeedKey: text})
	r.dedupKeyBytes = append(append(strconv.AppendInt(append(r.dedupKeyBytes, ' '), int64(len(text)), 10), ' '), text...)
}

// Client returns the client that sent the request.
func (r *Request) Client() Client { return r.client }

// First reads the feed for a new call. It starts after the ids that the client passed. If these are
// the same as before, it starts after the changes that were already read for the client. stale
// allows ids of revisions that this node has yet to apply.
func (f *Feed) First(q *Request, ids [][]byte, stale bool) error {
	now, _ := f.Revisions()
	for i := range q.feedKeyReads {
		id, err := command.ParseChangeID(ids[i], now)
		if err != nil {
			return err
		}
		if id.Main > now && !stale {
			return mvcc.ErrFuture
		}
		q.feedKeyReads[i].lastReceivedID, q.feedKeyReads[i].readUpToRev = id, id
	}
	f.register(q)
	return f.readAll(q)
}

// readAll reads the feed until each name of a request has enough changes for a reply, or has
// reached the end. The names share each block, so the feed is read once however many they are.
func (f *Feed) readAll(q *Request) error {
	var r keyspace.ChangeReader
	var e feedReadUsage
	open := make([]*feedKeyRead, len(q.feedKeyReads))
	for i := range open {
		open[i] = &q.feedKeyReads[i]
	}
	for len(open) > 0 {
		b, err := f.find(&r, combinedRead(open))
		if errors.Is(err, mvcc.ErrFuture) { // a READONLY client may have seen newer revisions on another node
			return nil
		}
		if err != nil || b == nil {
			return err
		}
		e.chargeNames(len(open), len(b.Changes))
		open = slices.DeleteFunc(open, func(v *feedKeyRead) bool {
			return f.budgetError(&e) == nil && v.readUpToRev.Compare(EndOf(b.LastMainRev)) < 0 && v.collect(b, q.entriesMax, &e)
		})
		if err := f.budgetError(&e); err != nil {
			return err
		}
		if f.isClosed() {
			return errClosed
		}
	}
	return nil
}

// combinedRead returns the earliest position of some names, with options that cover what any of
// them needs.
func combinedRead(names []*feedKeyRead) *feedKeyRead {
	all := &feedKeyRead{FeedKey: FeedKey{KeysOnly: true}, readUpToRev: names[0].readUpToRev}
	for _, v := range names {
		all.WithOldValues, all.KeysOnly = all.WithOldValues || v.WithOldValues, all.KeysOnly && v.KeysOnly
		if v.readUpToRev.Compare(all.readUpToRev) < 0 {
			all.readUpToRev = v.readUpToRev
		}
	}
	return all
}

// budgetError returns the error for a read that has exceeded its budget, or nil.
func (f *Feed) budgetError(e *feedReadUsage) error {
	switch {
	case e.exhausted():
		return keyspace.ErrTooSlow
	case e.entryBytes > 0 && f.tooLong(e.entryBytes):
		return command.ReplyTooLong
	}
	return nil
}

// find returns the next changes after the position of v, from the ring if it has them and otherwise
// from the store. It returns nil at the end of the feed.
func (f *Feed) find(r *keyspace.ChangeReader, v *feedKeyRead) (*ChangeBlock, error) {
	if b := f.recentChanges.Find(v.readUpToRev, v.WithOldValues); b != nil {
		return b, nil
	}
	r.WithOldValues, r.KeysOnly = v.WithOldValues, v.KeysOnly && !v.WithOldValues
	b, err := f.read(r, v.readUpToRev)
	if err != nil || EndOf(b.LastMainRev) == v.readUpToRev {
		return nil, err
	}
	return b, nil
}

// collect adds the changes of a block that the name selects, and reports whether there are enough
// for a reply. It stops only at the end of a revision.
func (r *feedKeyRead) collect(b *ChangeBlock, count int, e *feedReadUsage) (enough bool) {
	list := b.ChangesAfter(r.readUpToRev)
	for i := range list {
		c := &list[i]
		if i > 0 && c.Rev.Main != list[i-1].Rev.Main && (r.unsentCount >= count || len(r.unsentEntries) >= replyBytesMax) {
			r.readUpToRev = EndOf(list[i-1].Rev.Main)
			return true
		}
		if r.selects(b, c, e) {
			before := len(r.unsentEntries)
			r.unsentEntries = appendChange(r.unsentEntries, &r.FeedKey, b, c)
			e.entryBytes += len(r.unsentEntries) - before
			r.unsentCount, r.lastUnsentID = r.unsentCount+1, c.Rev
		}
	}
	r.readUpToRev = EndOf(b.LastMainRev)
	return r.unsentCount >= count || len(r.unsentEntries) >= replyBytesMax
}

// Reply returns the encoded reply with the changes that First or Client.Look has found, or nil if
// there is nothing to send. final is set if the call ends now in any case. Then names with the
// progress option get a progress entry even if no changes were found.
func (f *Feed) Reply(q *Request, final bool) []byte {
	reply := q.reply(final)
	if final || reply != nil {
		f.savePosition(q)
	}
	return reply
}

// reply returns the encoded reply with the changes that were found, or nil if there is nothing to
// send. A progress entry alone is sent only if final is set. reply then forgets these changes, and
// expects the client to continue after them.
func (r *Request) reply(final bool) []byte {
	n := 0
	for i := range r.feedKeyReads {
		if r.feedKeyReads[i].hasEntries(final) {
			n++
		}
	}
	if n == 0 {
		return nil
	}
	var out []byte
	if r.proto == resp.RESP3 {
		out = resp.AppendHeader(out, '%', n)
	} else {
		out = resp.AppendHeader(out, '*', n)
	}
	for i := range r.feedKeyReads {
		v := &r.feedKeyReads[i]
		if !v.hasEntries(final) {
			continue
		}
		if r.proto != resp.RESP3 {
			out = resp.AppendHeader(out, '*', 2)
		}
		out = resp.AppendBulk(out, v.rawFeedKey)
		if v.WithProgress && v.readUpToRev.Sub == math.MaxUint32 {
			v.unsentCount, v.lastUnsentID = v.unsentCount+1, v.readUpToRev
			v.unsentEntries = appendProgress(v.unsentEntries, v.readUpToRev)
		}
		out = append(resp.AppendHeader(out, '*', v.unsentCount), v.unsentEntries...)
		v.lastReceivedID = v.lastUnsentID
		v.unsentEntries = nil
		v.unsentCount = 0
	}
	return out
}

// hasEntries reports whether a reply has entries for the name.
func (r *feedKeyRead) hasEntries(final bool) bool {
	return r.unsentCount > 0 || final && r.WithProgress && r.readUpToRev != r.lastReceivedID && r.readUpToRev.Sub == math.MaxUint32
}

// copyAt returns a copy of the request for a client that has read the feed up to the position
// known.
func (r *Request) copyAt(known mvcc.Revision) *Request {
	c := *r
	c.feedKeyReads = make([]feedKeyRead, len(r.feedKeyReads))
	for i := range r.feedKeyReads {
		c.feedKeyReads[i] = feedKeyRead{FeedKey: r.feedKeyReads[i].FeedKey, rawFeedKey: r.feedKeyReads[i].rawFeedKey, readUpToRev: known}
	}
	return &c
}

// collect adds the changes of a block that the names of a waiting request select. It returns the
// reply, or nil if there is nothing to send.
func (f *Feed) collect(q *Request, b *ChangeBlock) (reply []byte) {
	err := f.Guard(func() error {
		var e feedReadUsage
		for i := range q.feedKeyReads {
			if v := &q.feedKeyReads[i]; v.readUpToRev.Compare(EndOf(b.LastMainRev)) < 0 {
				v.collect(b, q.entriesMax, &e)
			}
			if err := f.budgetError(&e); err != nil {
				return err
			}
		}
		reply = q.reply(false)
		return nil
	})
	if err != nil {
		q.replyIsError = true
		return command.ErrorReply(err).Append(nil, q.proto)
	}
	return reply
}

// isAt reports whether the feed was read exactly up to rev for all names of the request.
func (r *Request) isAt(rev mvcc.Revision) bool {
	for i := range r.feedKeyReads {
		if r.feedKeyReads[i].readUpToRev != rev {
			return false
		}
	}
	return true
}

// lacksOldValues reports whether the request wants previous values and the block has none.
func (r *Request) lacksOldValues(b *ChangeBlock) bool {
	for i := range r.feedKeyReads {
		if r.feedKeyReads[i].WithOldValues && !b.HasOldValues {
			return true
		}
	}
	return false
}

// copyPosition sets the position of the request to that of o, which got the same reply.
func (r *Request) copyPosition(o *Request) {
	r.replyIsError = o.replyIsError
	for i := range r.feedKeyReads {
		v, from := &r.feedKeyReads[i], &o.feedKeyReads[i]
		v.readUpToRev = from.readUpToRev
		if from.lastReceivedID != (mvcc.Revision{}) {
			v.lastReceivedID = from.lastReceivedID
		}
	}
}
