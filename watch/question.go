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

// Question is an XREAD call on the log of changes. While the client waits, the log's lock protects the client's position. Before that, the position belongs to
// the goroutine that reads the log for the client.
type Question struct {
	client Client
	proto  resp.Protocol
	count  int
	names  []nameRead
	words  []byte // equal for questions that get the same reply
	same   string // words as a key of maps; set by Wait

	looks    bool // Client.Look is running or scheduled
	answered bool // the reply is on its way
	refused  bool // the reply is an error, so the position means nothing
}

// Client is the client that asks a Question.
type Client interface {
	ID() uint64
	// Look calls find, which reads the log. Then it answers the client or lets the client wait again. Look is called on its own goroutine.
	Look(find func() error)
}

// nameRead is one name of an XREAD call, and how far the log was read for it.
type nameRead struct {
	Name
	text  []byte        // as the client wrote it
	said  mvcc.Revision // the id that the client passed, or the last id that it was sent
	known mvcc.Revision // position up to which the log was read
	out   []byte        // encoded entries that were found and not yet sent
	n     int           // number of entries in out
	last  mvcc.Revision // id of the last entry in out
}

// Ask returns a question without names. After count changes, a reply ends with the current revision.
func Ask(client Client, count int, proto resp.Protocol) *Question {
	return &Question{client: client, proto: proto, count: count, words: []byte(strconv.Itoa(count) + " " + strconv.Itoa(int(proto)))}
}

// Add adds a name to the question. text is the name as the client wrote it. The question keeps both without copying them.
func (q *Question) Add(name Name, text []byte) {
	q.names = append(q.names, nameRead{Name: name, text: text})
	q.words = append(append(strconv.AppendInt(append(q.words, ' '), int64(len(text)), 10), ' '), text...)
}

// Client returns the client that asks.
func (q *Question) Client() Client { return q.client }

// First reads the log for a new call. It starts after the ids that the client passed. If these are the same as before, it starts after the changes that were
// already read for the client. stale allows ids of revisions that this node has yet to apply.
func (l *Log) First(q *Question, ids [][]byte, stale bool) error {
	now, _ := l.Revisions()
	for i := range q.names {
		id, err := command.ReadChangeID(ids[i], now)
		if err != nil {
			return err
		}
		if id.Main > now && !stale {
			return mvcc.ErrFuture
		}
		q.names[i].said, q.names[i].known = id, id
	}
	l.enter(q)
	return l.lookAll(q)
}

// lookAll reads the log until each name of a question has enough changes for a reply, or has reached the end. The names share each block, so
// the log is read once however many they are.
func (l *Log) lookAll(q *Question) error {
	var r keyspace.ChangeReader
	var e effort
	open := make([]*nameRead, len(q.names))
	for i := range open {
		open[i] = &q.names[i]
	}
	for len(open) > 0 {
		b, err := l.find(&r, neededBy(open))
		if errors.Is(err, mvcc.ErrFuture) { // a READONLY client may have seen newer revisions on another node
			return nil
		}
		if err != nil || b == nil {
			return err
		}
		e.look(len(open), len(b.List))
		open = slices.DeleteFunc(open, func(v *nameRead) bool {
			return l.refusal(&e) == nil && v.known.Compare(BehindAll(b.To)) < 0 && v.take(b, q.count, &e)
		})
		if err := l.refusal(&e); err != nil {
			return err
		}
		if l.ended() {
			return errEnded
		}
	}
	return nil
}

// neededBy returns the earliest position of some names, with options that bring all that any of them needs.
func neededBy(names []*nameRead) *nameRead {
	all := &nameRead{Name: Name{Keys: true}, known: names[0].known}
	for _, v := range names {
		all.Prev, all.Keys = all.Prev || v.Prev, all.Keys && v.Keys
		if v.known.Compare(all.known) < 0 {
			all.known = v.known
		}
	}
	return all
}

// refusal returns the error for a read that has taken too much, or nil.
func (l *Log) refusal(e *effort) error {
	switch {
	case e.spent():
		return keyspace.ErrTooSlow
	case e.bytes > 0 && l.tooLong(e.bytes):
		return command.ReplyTooLong
	}
	return nil
}

// find returns the next changes after the position of v, from the ring if it has them and otherwise from the store. It returns nil at the end of the log.
func (l *Log) find(r *keyspace.ChangeReader, v *nameRead) (*Block, error) {
	if b := l.ring.Find(v.known, v.Prev); b != nil {
		return b, nil
	}
	r.Old, r.Keys = v.Prev, v.Name.Keys
	b, err := l.read(r, v.known)
	if err != nil || BehindAll(b.To) == v.known {
		return nil, err
	}
	return b, nil
}

// take adds the changes of a block that the name selects, and reports whether there are enough for a reply. It stops only at the end of a revision.
func (v *nameRead) take(b *Block, count int, e *effort) (enough bool) {
	list := b.Behind(v.known)
	for i := range list {
		c := &list[i]
		if i > 0 && c.Rev.Main != list[i-1].Rev.Main && (v.n >= count || len(v.out) >= replyMost) {
			v.known = BehindAll(list[i-1].Rev.Main)
			return true
		}
		if v.wants(b, c, e) {
			before := len(v.out)
			v.out = appendChange(v.out, &v.Name, b, c)
			e.bytes += len(v.out) - before
			v.n, v.last = v.n+1, c.Rev
		}
	}
	v.known = BehindAll(b.To)
	return v.n >= count || len(v.out) >= replyMost
}

// Reply returns the encoded reply with the changes that First or Client.Look has found, or nil if there is nothing to send. ends is set if the call ends now
// in any case. Then names with the progress option get a progress entry even if no changes were found.
func (l *Log) Reply(q *Question, ends bool) []byte {
	reply := q.reply(ends)
	if ends || reply != nil {
		l.note(q)
	}
	return reply
}

// reply returns the encoded reply with the changes that were found, or nil if there is nothing to send. A progress entry alone is sent only if ends is set.
// reply then forgets these changes, and expects the client to continue after them.
func (q *Question) reply(ends bool) []byte {
	n := 0
	for i := range q.names {
		if q.names[i].tells(ends) {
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
		if !v.tells(ends) {
			continue
		}
		if q.proto != resp.RESP3 {
			out = resp.AppendHeader(out, '*', 2)
		}
		out = resp.AppendBulk(out, v.text)
		if v.Progress && v.known.Sub == math.MaxUint32 {
			v.n, v.last = v.n+1, v.known
			v.out = appendProgress(v.out, v.known)
		}
		out = append(resp.AppendHeader(out, '*', v.n), v.out...)
		v.said, v.out, v.n = v.last, nil, 0
	}
	return out
}

// tells reports whether a reply has entries for the name.
func (v *nameRead) tells(ends bool) bool {
	return v.n > 0 || ends && v.Progress && v.known != v.said && v.known.Sub == math.MaxUint32
}

// from returns a copy of the question for a client that has read the log up to the position known.
func (q *Question) from(known mvcc.Revision) *Question {
	c := *q
	c.names = make([]nameRead, len(q.names))
	for i := range q.names {
		c.names[i] = nameRead{Name: q.names[i].Name, text: q.names[i].text, known: known}
	}
	return &c
}

// take adds the changes of a block that the names of a waiting question select. It returns the reply, or nil if there is nothing to send.
func (l *Log) take(q *Question, b *Block) (reply []byte) {
	var e effort
	for i := range q.names {
		if v := &q.names[i]; v.known.Compare(BehindAll(b.To)) < 0 {
			v.take(b, q.count, &e)
		}
		if err := l.refusal(&e); err != nil {
			q.refused = true
			return command.ErrorReply(err).Append(nil, q.proto)
		}
	}
	return q.reply(false)
}

// knows reports whether the log was read exactly up to rev for all names of the question.
func (q *Question) knows(rev mvcc.Revision) bool {
	for i := range q.names {
		if q.names[i].known != rev {
			return false
		}
	}
	return true
}

// lacks reports whether the question asks for previous values and the block has none.
func (q *Question) lacks(b *Block) bool {
	for i := range q.names {
		if q.names[i].Prev && !b.Olds {
			return true
		}
	}
	return false
}

// be sets the position of the question to that of o, which got the same reply.
func (q *Question) be(o *Question) {
	q.refused = o.refused
	for i := range q.names {
		v, from := &q.names[i], &o.names[i]
		if v.known = from.known; from.said != (mvcc.Revision{}) {
			v.said = from.said
		}
	}
}
