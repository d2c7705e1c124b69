package keyspace

import (
	"cmp"
	"encoding/binary"
	"math"
	"math/bits"
	"strconv"

	"github.com/redoubt-db/redoubt/mvcc"
)

// A stream is a collection whose elements are its entries, in ID order: Major is the milliseconds,
// and Name the sequence number. All other data of a stream is stored in the collection's meta
// elements:
//
//	Major              Name              Value
//	1 head             ""                the last ID, and what was removed: streamHead
//	2 shape            number            field names that entries share: see streams_entry.go
//	3 group            name              what the group has read: StreamGroup
//	4 consumer         group, name       when it was last active
//	5 run              group, first ID   unacknowledged entries: see streams_pending.go
//	6 idempotency      ""                settings and counters: see streams_idempotency.go
//	7 producer ID      producer, its ID  the entry that the producer added under that ID
//	8 producer order   producer, entry   that ID, ordered by age
//
// XADD writes one element. The head changes only when entries are removed. So the last ID is the
// greater of the head's ID and that of the last entry. The majors and the formats of values are on
// disk, so they never change.
const (
	metaHead = iota + 1
	metaShape
	metaGroup
	metaConsumer
	metaRun
	metaIdempotency
	metaProducerID
	metaProducerOrder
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

// Prev returns the preceding id; false for the first one.
func (id StreamID) Prev() (StreamID, bool) {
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

// appendSeq appends a sequence number so that bytes compare like numbers: nothing for 0, otherwise
// the number of bytes that follow, and the number without leading zeros.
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

// position returns an element with the Major and Name of the entry.
func (id StreamID) position() mvcc.Element {
	if id.Seq == 0 {
		return mvcc.Element{Major: id.Millis}
	}
	return mvcc.Element{Major: id.Millis, Name: appendSeq(make([]byte, 0, 9), id.Seq)}
}

func entryID(e *mvcc.Element) StreamID { return StreamID{e.Major, readSeq(e.Name)} }

// streamHead records what is known about entries that the stream no longer has.
type streamHead struct {
	last       StreamID      // the last id is at least this one
	maxDeleted StreamID      // the greatest id that XDEL removed
	removed    uint64        // number of entries removed, from which the number ever added follows; it may wrap around
	removedAt  mvcc.Revision // revision of the last removal
}

func (h *streamHead) append(dst []byte) []byte {
	for _, n := range [...]uint64{
		h.last.Millis, h.last.Seq, h.maxDeleted.Millis, h.maxDeleted.Seq, h.removed, h.removedAt.Main, uint64(h.removedAt.Sub),
	} {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

func (h *streamHead) decode(b []byte) {
	r := metaReader{b}
	h.last = r.id()
	h.maxDeleted = r.id()
	h.removed = r.number()
	h.removedAt = mvcc.Revision{Main: r.number(), Sub: uint32(r.number())}
}

// metaReader decodes the values of a stream's meta elements. This program wrote them, so a missing
// field is read as zero.
type metaReader struct{ b []byte }

func (r *metaReader) number() uint64 {
	n, size := binary.Uvarint(r.b)
	r.b = r.b[max(size, 0):]
	return n
}

func (r *metaReader) signed() int64 {
	n, size := binary.Varint(r.b)
	r.b = r.b[max(size, 0):]
	return n
}

func (r *metaReader) id() StreamID { return StreamID{r.number(), r.number()} }

func (r *metaReader) bytes() []byte {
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

// Stream is a handle for changing the stream at a key. Unlike other collections, a stream still
// exists when it is empty.
type Stream struct {
	elements
	buf []byte // buffer for encoding an element
}

// Stream returns the stream at key, which may be absent; ErrWrongType if it is another type.
func (tx *Tx) Stream(key []byte) (Stream, error) {
	e, err := tx.elements(key, mvcc.Stream)
	return Stream{elements: e}, err
}

// Create creates the key without an entry, unless it exists.
func (s *Stream) Create() {
	if !s.live {
		s.create(HintCompact)
	}
}

// Content returns the current content of the stream. The key must exist, and the content is valid
// until the next change.
func (s *Stream) Content() StreamContent {
	return StreamContent{c: s.collectionForScan(), tx: s.tx}
}

func (s *Stream) putMeta(major uint64, name, value []byte) {
	s.tx.mv.PutStreamMeta(&s.it, mvcc.Element{Major: major, Name: name, Value: value})
}

func (s *Stream) deleteMeta(major uint64, name []byte) {
	s.tx.mv.DeleteStreamMeta(&s.it, mvcc.Element{Major: major, Name: name})
}

func (s *Stream) putHead(h *streamHead) { s.putMeta(metaHead, nil, h.append(nil)) }

// LastID returns the greatest id that the stream ever had, or zero if the key does not exist.
func (s *Stream) LastID() StreamID {
	if !s.live {
		return StreamID{}
	}
	c := s.Content()
	return c.LastID()
}

// entryBufMax is the largest entry buffer that is kept for reuse.
const entryBufMax = 16 << 10

// Add appends an entry. Its id must be greater than LastID. It creates the key if necessary.
func (s *Stream) Add(id StreamID, pairs [][]byte) {
	s.Create()
	space := s.tx.space
	text := s.appendEntry(space.entryBuf[:0], pairs)
	e := id.position()
	e.Value = text
	s.tx.mv.Push(&s.it, true, e)
	if cap(text) <= entryBufMax {
		space.entryBuf = text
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
		if s.tx.mv.DeleteElement(s.it.Ref, id.position()) {
			removed++
			if id.Compare(h.maxDeleted) > 0 {
				h.maxDeleted = id
			}
		}
	}
	s.recordRemoved(&h, removed)
	return removed
}

func (s *Stream) recordRemoved(h *streamHead, n int) {
	if n > 0 {
		h.removed += uint64(n)
		h.removedAt = s.tx.nextRevision()
		s.putHead(h)
	}
}

// TrimOptions say which entries Trim removes: the oldest ones, until MaxLen are left, or up to
// MinID.
type TrimOptions struct {
	ByID        bool
	MaxLen      int64    // number of entries that stay
	MinID       StreamID // with ByID: the first id that stays
	Approximate bool     // remove only what would be whole nodes in Redis, so that not every XADD removes something
	Limit       int64    // with Approximate: the most entries to remove; 0 means no limit, and TrimLimitDefault a hundred nodes
	Refs        RefPolicy
}

// Trim removes the oldest entries, and returns how many.
func (s *Stream) Trim(t *TrimOptions) int {
	if !s.live {
		return 0
	}
	c := s.Content()
	n := int64(c.Len())
	if t.ByID {
		n = int64(c.rank(t.MinID))
	} else {
		n = max(n-t.MaxLen, 0)
	}
	h := c.head()
	if t.Approximate {
		n = s.wholeNodes(t, n, int64(c.Len()), h.removed)
	}
	if n <= 0 {
		return 0
	}
	if t.Refs != KeepRefs && c.GroupCount() > 0 {
		return s.trimRefs(t, int(n))
	}
	s.trimOldest(int(n))
	return int(n)
}

// trimOldest removes the n oldest entries.
func (s *Stream) trimOldest(n int) {
	if n == 0 {
		return
	}
	c := s.Content()
	h := c.head()
	h.last = c.LastID()
	s.popMany(n, false)
	s.recordRemoved(&h, n)
}

// wholeNodes returns how many of the n oldest entries are in whole nodes. A node begins at every
// hundredth entry ever added, and after stream-node-max-bytes. With DELREF and ACKED, Redis also
// trims inside a node.
func (s *Stream) wholeNodes(t *TrimOptions, n, all int64, removed uint64) int64 {
	node, limit := s.tx.space.limits.streamNodeEntries(), t.Limit
	if limit == TrimLimitDefault {
		limit = min(100*node, trimLimitDefaultMax)
	}
	if limit > 0 {
		n = min(n, limit)
	}
	if n == all {
		return n // the last node is removed too, however few entries it has
	}
	whole := n - int64((removed+uint64(n))%uint64(node))
	switch {
	case !s.tx.Since(SemanticsOfRedis8):
		return whole
	case t.Refs != KeepRefs:
		return n
	}
	return s.fullNodes(max(whole, 0), n)
}

// nodeEntryBytes is about how many more bytes an entry takes in a Redis node than here.
const nodeEntryBytes = 10

// fullNodes divides the entries with the ranks from..to into nodes by their size, and returns the
// rank at which the last node begins.
func (s *Stream) fullNodes(from, to int64) (begins int64) {
	limit := s.tx.space.limits.streamBytes
	if limit <= 0 || from == to {
		return from
	}
	begins = from
	rank, size := from, int64(0)
	s.collection().Ascend(int(from), func(e *mvcc.Element) bool {
		entry := max(int64(len(e.Value)), int64(e.Cold)) + nodeEntryBytes
		if size += entry; size >= limit {
			begins, size = rank, entry
		}
		rank++
		return rank <= to
	})
	return begins
}

// SetIDOptions are what XSETID sets. Nil leaves a field as it is.
type SetIDOptions struct {
	Last    StreamID
	Added   *uint64
	Deleted *StreamID
}

// SetID changes the last id and the counters of the stream, which must exist.
func (s *Stream) SetID(f SetIDOptions) {
	c := s.Content()
	h := c.head()
	h.last = f.Last
	if f.Added != nil {
		h.removed = *f.Added - uint64(c.Len())
	}
	if f.Deleted != nil && !f.Deleted.IsZero() {
		h.maxDeleted = *f.Deleted
	}
	s.putHead(&h)
}

// TrimLimitDefault is the limit of a trim with ~ that names no limit.
const TrimLimitDefault = -1

// trimLimitDefaultMax caps the limit that TrimLimitDefault stands for.
const trimLimitDefaultMax = 1_000_000

// streamNodeEntries returns how many entries Redis stores in one node. Trimming with ~ removes
// whole nodes.
func (l *compactLimits) streamNodeEntries() int64 {
	if l.streamEntries <= 0 {
		return defaultLimits().streamEntries
	}
	return l.streamEntries
}

// StreamNodeEntries returns how many entries Redis stores in one node.
func (v *View) StreamNodeEntries() int64 { return v.space.limits.streamNodeEntries() }

// copyStreamMeta copies all data of a stream except its entries to another.
func (tx *Tx) copyStreamMeta(from mvcc.Item, to *mvcc.Item) {
	var strings arena
	var list []mvcc.Element
	tx.mv.Collection(from).Meta.Ascend(0, func(e *mvcc.Element) bool {
		list = append(list, mvcc.Element{Major: e.Major, Name: strings.copy(e.Name), Value: strings.copy(e.Value)})
		return true
	})
	for _, e := range list {
		tx.mv.PutStreamMeta(to, e)
	}
}
