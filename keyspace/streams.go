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
//	1 head             ""                the last ID, and what was removed: streamHeader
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

// position returns an element with the OrderKey and Name of the entry.
func (id StreamID) position() mvcc.Element {
	if id.Seq == 0 {
		return mvcc.Element{OrderKey: id.Millis}
	}
	return mvcc.Element{OrderKey: id.Millis, Name: appendSeq(make([]byte, 0, 9), id.Seq)}
}

func entryID(e *mvcc.Element) StreamID { return StreamID{e.OrderKey, readSeq(e.Name)} }

// streamHeader records what is known about entries that the stream no longer has.
type streamHeader struct {
	lastID         StreamID      // the last id is at least this one
	maxDeletedID   StreamID      // the greatest id that XDEL removed
	removedCount   uint64        // number of entries removed, from which the number ever added follows; it may wrap around
	lastRemovalRev mvcc.Revision // revision of the last removal
}

func (h *streamHeader) append(dst []byte) []byte {
	for _, n := range [...]uint64{
		h.lastID.Millis, h.lastID.Seq, h.maxDeletedID.Millis, h.maxDeletedID.Seq, h.removedCount, h.lastRemovalRev.Main,
		uint64(h.lastRemovalRev.Sub),
	} {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

func (h *streamHeader) decode(b []byte) {
	r := streamMetaDecoder{b}
	h.lastID = r.id()
	h.maxDeletedID = r.id()
	h.removedCount = r.number()
	h.lastRemovalRev = mvcc.Revision{Main: r.number(), Sub: uint32(r.number())}
}

// streamMetaDecoder decodes the values of a stream's meta elements. This program wrote them, so a
// missing field is read as zero.
type streamMetaDecoder struct{ unread []byte }

func (d *streamMetaDecoder) number() uint64 {
	n, size := binary.Uvarint(d.unread)
	d.unread = d.unread[max(size, 0):]
	return n
}

func (d *streamMetaDecoder) signed() int64 {
	n, size := binary.Varint(d.unread)
	d.unread = d.unread[max(size, 0):]
	return n
}

func (d *streamMetaDecoder) id() StreamID { return StreamID{d.number(), d.number()} }

func (d *streamMetaDecoder) bytes() []byte {
	n := min(d.number(), uint64(len(d.unread)))
	s := d.unread[:n:n]
	d.unread = d.unread[n:]
	return s
}

func appendSized(dst, b []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}

func appendID(dst []byte, id StreamID) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, id.Millis), id.Seq)
}

// StreamWriter is a handle for changing the stream at a key. Unlike other collections, a stream
// still exists when it is empty.
type StreamWriter struct {
	collectionWriter
	buf []byte // buffer for encoding an element
}

// Stream returns the stream at key, which may be absent; ErrWrongType if it is another type.
func (tx *Tx) Stream(key []byte) (StreamWriter, error) {
	e, err := tx.elements(key, mvcc.Stream)
	return StreamWriter{collectionWriter: e}, err
}

// Create creates the key without an entry, unless it exists.
func (s *StreamWriter) Create() {
	if !s.keyExists {
		s.create(HintCompact)
	}
}

// Content returns the current content of the stream. The key must exist, and the content is valid
// until the next change.
func (s *StreamWriter) Content() StreamReader {
	return StreamReader{collection: s.collectionForScan(), tx: s.tx}
}

func (s *StreamWriter) putMeta(major uint64, name, value []byte) {
	s.tx.storeTx.PutStreamMeta(&s.item, mvcc.Element{OrderKey: major, Name: name, Value: value})
}

func (s *StreamWriter) deleteMeta(major uint64, name []byte) {
	s.tx.storeTx.DeleteStreamMeta(&s.item, mvcc.Element{OrderKey: major, Name: name})
}

func (s *StreamWriter) putHead(h *streamHeader) { s.putMeta(metaHead, nil, h.append(nil)) }

// LastID returns the greatest id that the stream ever had, or zero if the key does not exist.
func (s *StreamWriter) LastID() StreamID {
	if !s.keyExists {
		return StreamID{}
	}
	c := s.Content()
	return c.LastID()
}

// entryBufMax is the largest entry buffer that is kept for reuse.
const entryBufMax = 16 << 10

// Add appends an entry. Its id must be greater than LastID. It creates the key if necessary.
func (s *StreamWriter) Add(id StreamID, pairs [][]byte) {
	s.Create()
	space := s.tx.space
	text := s.appendEntry(space.entryBuf[:0], pairs)
	e := id.position()
	e.Value = text
	s.tx.storeTx.Push(&s.item, true, e)
	if cap(text) <= entryBufMax {
		space.entryBuf = text
	}
}

// Delete removes entries, and returns how many of them existed.
func (s *StreamWriter) Delete(ids []StreamID) (removed int) {
	if !s.keyExists {
		return 0
	}
	c := s.Content()
	h := c.head()
	h.lastID = c.LastID()
	for _, id := range ids {
		if s.tx.storeTx.DeleteElement(s.item.KeyHandle, id.position()) {
			removed++
			if id.Compare(h.maxDeletedID) > 0 {
				h.maxDeletedID = id
			}
		}
	}
	s.recordRemoved(&h, removed)
	return removed
}

func (s *StreamWriter) recordRemoved(h *streamHeader, n int) {
	if n > 0 {
		h.removedCount += uint64(n)
		h.lastRemovalRev = s.tx.nextRevision()
		s.putHead(h)
	}
}

// StreamTrimOptions say which entries Trim removes: the oldest ones, until MaxLen are left, or up
// to MinID.
type StreamTrimOptions struct {
	ByMinID          bool
	MaxLen           int64    // number of entries that stay
	MinID            StreamID // with ByMinID: the first id that stays
	Approximate      bool     // remove only what would be whole nodes in Redis, so that not every XADD removes something
	RemovalsMax      int64    // with Approximate: the most entries to remove; 0 means no limit, and TrimLimitDefault a hundred nodes
	PendingRefPolicy PendingRefPolicy
}

// Trim removes the oldest entries, and returns how many.
func (s *StreamWriter) Trim(t *StreamTrimOptions) int {
	if !s.keyExists {
		return 0
	}
	c := s.Content()
	n := int64(c.Len())
	if t.ByMinID {
		n = int64(c.rank(t.MinID))
	} else {
		n = max(n-t.MaxLen, 0)
	}
	h := c.head()
	if t.Approximate {
		n = s.wholeNodes(t, n, int64(c.Len()), h.removedCount)
	}
	if n <= 0 {
		return 0
	}
	if t.PendingRefPolicy != KeepRefs && c.GroupCount() > 0 {
		return s.trimRefs(t, int(n))
	}
	s.trimOldest(int(n))
	return int(n)
}

// trimOldest removes the n oldest entries.
func (s *StreamWriter) trimOldest(n int) {
	if n == 0 {
		return
	}
	c := s.Content()
	h := c.head()
	h.lastID = c.LastID()
	s.popMany(n, false)
	s.recordRemoved(&h, n)
}

// wholeNodes returns how many of the n oldest entries are in whole nodes. A node begins at every
// hundredth entry ever added, and after stream-node-max-bytes. With DELREF and ACKED, Redis also
// trims inside a node.
func (s *StreamWriter) wholeNodes(t *StreamTrimOptions, n, all int64, removed uint64) int64 {
	node, limit := s.tx.space.listpackLimits.streamNodeEntries(), t.RemovalsMax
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
	case t.PendingRefPolicy != KeepRefs:
		return n
	}
	return s.fullNodes(max(whole, 0), n)
}

// nodeEntryBytes is about how many more bytes an entry takes in a Redis node than here.
const nodeEntryBytes = 10

// fullNodes divides the entries with the ranks from..to into nodes by their size, and returns the
// rank at which the last node begins.
func (s *StreamWriter) fullNodes(from, to int64) (begins int64) {
	limit := s.tx.space.listpackLimits.streamNodeBytesMax
	if limit <= 0 || from == to {
		return from
	}
	begins = from
	rank, size := from, int64(0)
	s.collection().Ascend(int(from), func(e *mvcc.Element) bool {
		entry := max(int64(len(e.Value)), int64(e.ColdValueLen)) + nodeEntryBytes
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
	LastID       StreamID
	EntriesAdded *uint64
	MaxDeletedID *StreamID
}

// SetID changes the last id and the counters of the stream, which must exist.
func (s *StreamWriter) SetID(f SetIDOptions) {
	c := s.Content()
	h := c.head()
	h.lastID = f.LastID
	if f.EntriesAdded != nil {
		h.removedCount = *f.EntriesAdded - uint64(c.Len())
	}
	if f.MaxDeletedID != nil && !f.MaxDeletedID.IsZero() {
		h.maxDeletedID = *f.MaxDeletedID
	}
	s.putHead(&h)
}

// TrimLimitDefault is the limit of a trim with ~ that names no limit.
const TrimLimitDefault = -1

// trimLimitDefaultMax caps the limit that TrimLimitDefault stands for.
const trimLimitDefaultMax = 1_000_000

// streamNodeEntries returns how many entries Redis stores in one node. Trimming with ~ removes
// whole nodes.
func (l *listpackLimits) streamNodeEntries() int64 {
	if l.streamNodeEntriesMax <= 0 {
		return defaultLimits().streamNodeEntriesMax
	}
	return l.streamNodeEntriesMax
}

// StreamNodeEntries returns how many entries Redis stores in one node.
func (v *View) StreamNodeEntries() int64 { return v.space.listpackLimits.streamNodeEntries() }

// copyStreamMeta copies all data of a stream except its entries to another.
func (tx *Tx) copyStreamMeta(from mvcc.Item, to *mvcc.Item) {
	var strings byteArena
	var list []mvcc.Element
	tx.storeTx.Collection(from).StreamMeta.Ascend(0, func(e *mvcc.Element) bool {
		list = append(list, mvcc.Element{OrderKey: e.OrderKey, Name: strings.copy(e.Name), Value: strings.copy(e.Value)})
		return true
	})
	for _, e := range list {
		tx.storeTx.PutStreamMeta(to, e)
	}
}
