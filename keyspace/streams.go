package keyspace

import (
	"cmp"
	"encoding/binary"
	"math"
	"math/bits"
	"strconv"

	"github.com/redoubt-db/redoubt/mvcc"
)

// A stream is a collection whose elements are its entries, in the order of their ids: Major is the milliseconds, Name the sequence number. All
// other data of a stream is on the side of the collection:
//
//	Major       Name               Value
//	1 head      ""                 the last id, and what was removed: streamHead
//	2 shape     number             names of fields that entries share: see streams_entry.go
//	3 group     name               what the group has read: StreamGroup
//	4 consumer  group, name        when it was last active
//	5 run       group, first id    entries that a consumer has not acknowledged: see streams_pending.go
//	6 once      ""                 settings and counters of entries that are added once: see streams_once.go
//	7 sent      producer, its id   the entry that a producer has added under an id of its own
//	8 order     producer, entry    that id, by age
//
// XADD writes one element. The head changes only when entries are removed. So the last id is the greater one of the head's and that of the
// last entry. Majors and formats of values are on disk, so they never change.
const (
	sideHead = iota + 1
	sideShape
	sideGroup
	sideConsumer
	sideRun
	sideOnce
	sideSent
	sideOrder
)

// StreamID is the id of an entry. The zero id comes before all others.
type StreamID struct{ Millis, Seq uint64 }

// StreamIDMax returns the last possible id.
func StreamIDMax() StreamID { return StreamID{math.MaxUint64, math.MaxUint64} }

// Compare orders ids like their entries.
func (id StreamID) Compare(o StreamID) int {
	return cmp.Or(cmp.Compare(id.Millis, o.Millis), cmp.Compare(id.Seq, o.Seq))
}

// Next returns the following id; false for the last one.
func (id StreamID) Next() (StreamID, bool) {
	seq, carry := bits.Add64(id.Seq, 1, 0)
	millis, over := bits.Add64(id.Millis, 0, carry)
	return StreamID{millis, seq}, over == 0
}

// Before returns the preceding id; false for the first one.
func (id StreamID) Before() (StreamID, bool) {
	seq, borrow := bits.Sub64(id.Seq, 1, 0)
	millis, under := bits.Sub64(id.Millis, 0, borrow)
	return StreamID{millis, seq}, under == 0
}

// IsZero reports whether the id is the one that no entry has.
func (id StreamID) IsZero() bool { return id == StreamID{} }

// Append appends the id as clients see it.
func (id StreamID) Append(dst []byte) []byte {
	dst = strconv.AppendUint(dst, id.Millis, 10)
	return strconv.AppendUint(append(dst, '-'), id.Seq, 10)
}

func (id StreamID) String() string { return string(id.Append(nil)) }

// appendSeq appends a sequence number so that bytes compare like numbers: nothing for 0, otherwise the number of bytes that follow, and the
// number without leading zeros.
func appendSeq(dst []byte, seq uint64) []byte {
	n := (bits.Len64(seq) + 7) / 8
	if n == 0 {
		return dst
	}
	var b [8]byte
	binary.BigEndian.PutUint64(b[:], seq)
	return append(append(dst, byte(n)), b[8-n:]...)
}

func readSeq(b []byte) (seq uint64) {
	for i, c := range b {
		if i > 0 {
			seq = seq<<8 | uint64(c)
		}
	}
	return seq
}

// place returns the place of the entry as an element.
func (id StreamID) place() mvcc.Element {
	if id.Seq == 0 {
		return mvcc.Element{Major: id.Millis}
	}
	return mvcc.Element{Major: id.Millis, Name: appendSeq(make([]byte, 0, 9), id.Seq)}
}

func entryID(e *mvcc.Element) StreamID { return StreamID{e.Major, readSeq(e.Name)} }

// streamHead is what a stream remembers of entries that it does not have any more.
type streamHead struct {
	last    StreamID      // the last id is at least this one
	deleted StreamID      // the greatest id that XDEL removed
	removed uint64        // number of entries removed, from which the number ever added follows; it may wrap around
	at      mvcc.Revision // time of the last removal
}

func (h *streamHead) append(dst []byte) []byte {
	for _, n := range [...]uint64{
		h.last.Millis, h.last.Seq, h.deleted.Millis, h.deleted.Seq, h.removed, h.at.Main, uint64(h.at.Sub),
	} {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

func (h *streamHead) decode(b []byte) {
	r := sideReader{b}
	h.last = r.id()
	h.deleted = r.id()
	h.removed = r.number()
	h.at = mvcc.Revision{Main: r.number(), Sub: uint32(r.number())}
}

// sideReader decodes values of a stream's side. This program wrote them, so a missing field is zero.
type sideReader struct{ b []byte }

func (r *sideReader) number() uint64 {
	n, size := binary.Uvarint(r.b)
	r.b = r.b[max(size, 0):]
	return n
}

func (r *sideReader) signed() int64 {
	n, size := binary.Varint(r.b)
	r.b = r.b[max(size, 0):]
	return n
}

func (r *sideReader) id() StreamID { return StreamID{r.number(), r.number()} }

func (r *sideReader) bytes() []byte {
	n := min(r.number(), uint64(len(r.b)))
	s := r.b[:n:n]
	r.b = r.b[n:]
	return s
}

func appendSized(dst, b []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}

func appendID(dst []byte, id StreamID) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, id.Millis), id.Seq)
}

// Stream is the stream at a key, for changes. Unlike other collections, it stays when it is empty.
type Stream struct {
	elements
	room []byte // buffer for encoding an element
}

// Stream returns the stream at key, which may be absent; ErrWrongType if it is another type.
func (tx *Tx) Stream(key []byte) (Stream, error) {
	e, err := tx.elements(key, mvcc.Stream)
	return Stream{elements: e}, err
}

// Make creates the key without an entry, unless it exists.
func (s *Stream) Make() {
	if !s.live {
		s.make(HintCompact)
	}
}

// Content returns the present content of the stream. The key must exist, and the content is valid until the next change.
func (s *Stream) Content() StreamContent {
	return StreamContent{c: s.searched(), tx: s.tx}
}

func (s *Stream) putSide(major uint64, name, value []byte) {
	s.tx.mv.PutSide(&s.it, mvcc.Element{Major: major, Name: name, Value: value})
}

func (s *Stream) dropSide(major uint64, name []byte) {
	s.tx.mv.DeleteSide(&s.it, mvcc.Element{Major: major, Name: name})
}

func (s *Stream) putHead(h *streamHead) { s.putSide(sideHead, nil, h.append(nil)) }

// LastID returns the greatest id that the stream ever had, or zero if the key does not exist.
func (s *Stream) LastID() StreamID {
	if !s.live {
		return StreamID{}
	}
	c := s.Content()
	return c.LastID()
}

// entryRoom is how large a buffer for entries may stay.
const entryRoom = 16 << 10

// Add appends an entry. Its id must be greater than LastID. It creates the key if necessary.
func (s *Stream) Add(id StreamID, pairs [][]byte) {
	s.Make()
	space := s.tx.space
	text := s.appendEntry(space.entry[:0], pairs)
	e := id.place()
	e.Value = text
	s.tx.mv.Push(&s.it, true, e)
	if cap(text) <= entryRoom {
		space.entry = text
	}
}

// Delete removes entries, and returns how many of them existed.
func (s *Stream) Delete(ids []StreamID) (removed int) {
	if !s.live {
		return 0
	}
	c := s.Content()
	h := c.head()
	h.last = c.LastID()
	for _, id := range ids {
		if s.tx.mv.DeleteElement(s.it.Ref, id.place()) {
			removed++
			if id.Compare(h.deleted) > 0 {
				h.deleted = id
			}
		}
	}
	s.noteRemoved(&h, removed)
	return removed
}

func (s *Stream) noteRemoved(h *streamHead, n int) {
	if n > 0 {
		h.removed += uint64(n)
		h.at = s.tx.stamp()
		s.putHead(h)
	}
}

// Trimming says which entries Trim removes: the oldest ones, until a number is left, or up to an id.
type Trimming struct {
	ByID  bool
	Most  int64    // number of entries that stay
	Least StreamID // with ByID: the first id that stays
	About bool     // remove only whole nodes of Redis, so that not every XADD removes something
	Limit int64    // with About: entries removed at most; 0 means no limit, and TrimUsual that of a hundred nodes
	Refs  Refs
}

// Trim removes the oldest entries, and returns how many.
func (s *Stream) Trim(t *Trimming) int {
	if !s.live {
		return 0
	}
	c := s.Content()
	n := int64(c.Len())
	if t.ByID {
		n = int64(c.rank(t.Least))
	} else {
		n = max(n-t.Most, 0)
	}
	h := c.head()
	if t.About {
		n = s.wholeNodes(t, n, int64(c.Len()), h.removed)
	}
	if n <= 0 {
		return 0
	}
	if t.Refs != RefsStay && c.GroupCount() > 0 {
		return s.trimRefs(t, int(n))
	}
	s.trimFront(int(n))
	return int(n)
}

// trimFront removes the n oldest entries.
func (s *Stream) trimFront(n int) {
	if n == 0 {
		return
	}
	c := s.Content()
	h := c.head()
	h.last = c.LastID()
	s.popMany(n, false)
	s.noteRemoved(&h, n)
}

// wholeNodes returns how many of the n oldest entries are in whole nodes. A node begins at every hundredth entry ever added, and behind
// stream-node-max-bytes. With DELREF and ACKED, Redis trims inside a node too.
func (s *Stream) wholeNodes(t *Trimming, n, all int64, removed uint64) int64 {
	node, limit := s.tx.space.limits.streamNode(), t.Limit
	if limit == TrimUsual {
		limit = min(100*node, trimUsualMax)
	}
	if limit > 0 {
		n = min(n, limit)
	}
	if n == all {
		return n // the last node goes too, however few entries it has
	}
	whole := n - int64((removed+uint64(n))%uint64(node))
	switch {
	case !s.tx.Since(SemanticsOfRedis8):
		return whole
	case t.Refs != RefsStay:
		return n
	}
	return s.fullNodes(max(whole, 0), n)
}

// nodeEntryBytes is about how much more an entry takes in a node of Redis than here.
const nodeEntryBytes = 10

// fullNodes divides the entries from one rank on into nodes by their size, and returns where the last node begins, up to another rank.
func (s *Stream) fullNodes(from, to int64) (begins int64) {
	most := s.tx.space.limits.streamBytes
	if most <= 0 || from == to {
		return from
	}
	begins = from
	rank, size := from, int64(0)
	s.now().Ascend(int(from), func(e *mvcc.Element) bool {
		entry := max(int64(len(e.Value)), int64(e.Cold)) + nodeEntryBytes
		if size += entry; size >= most {
			begins, size = rank, entry
		}
		rank++
		return rank <= to
	})
	return begins
}

// StreamFacts are what XSETID sets. Nil leaves a field as it is.
type StreamFacts struct {
	Last    StreamID
	Added   *uint64
	Deleted *StreamID
}

// Set changes the last id and the counters of the stream, which must exist.
func (s *Stream) Set(f StreamFacts) {
	c := s.Content()
	h := c.head()
	h.last = f.Last
	if f.Added != nil {
		h.removed = *f.Added - uint64(c.Len())
	}
	if f.Deleted != nil && !f.Deleted.IsZero() {
		h.deleted = *f.Deleted
	}
	s.putHead(&h)
}

// TrimUsual is the limit of a trim with ~ that names no limit.
const TrimUsual = -1

// trimUsualMax is the largest limit that this gives.
const trimUsualMax = 1_000_000

// streamNode returns how many entries Redis stores in one node. Trimming with ~ removes whole nodes.
func (l *compactLimits) streamNode() int64 {
	if l.streamEntries <= 0 {
		return defaultLimits().streamEntries
	}
	return l.streamEntries
}

// StreamNode returns how many entries Redis stores in one node.
func (v *View) StreamNode() int64 { return v.space.limits.streamNode() }

// copySide copies all data of a stream except its entries to another.
func (tx *Tx) copySide(from mvcc.Item, to *mvcc.Item) {
	var strings arena
	var list []mvcc.Element
	tx.mv.Collection(from).Side.Ascend(0, func(e *mvcc.Element) bool {
		list = append(list, mvcc.Element{Major: e.Major, Name: strings.copy(e.Name), Value: strings.copy(e.Value)})
		return true
	})
	for _, e := range list {
		tx.mv.PutSide(to, e)
	}
}
