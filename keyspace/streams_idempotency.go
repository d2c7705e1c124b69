package keyspace

import (
	"crypto/sha256"
	"encoding/binary"
	"math/bits"

	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/zeebo/xxh3"
)

// A producer that does not know whether its XADD succeeded sends it again with the same idempotency
// ID. The stream remembers those IDs for a while, and replies with the existing entry. Each ID
// takes two meta elements: one to look it up, and one to evict the oldest.
//
//	XADD s IDMP p 7 * a 1      producer ID: p 7 = 5-0     producer order: p 5-0 = 7
const (
	IdempotencySecondsDefault = 100
	IdempotencySecondsMax     = 86_400
	IdempotencySizeDefault    = 100
	IdempotencySizeMax        = 10_000

	idsEvictedPerAdd = 2 // how many old ids an XADD removes at most: more than it adds
)

// StreamIdempotency holds the settings and counters for entries with an idempotency ID.
type StreamIdempotency struct {
	RetentionSeconds  uint64 // how long an id is remembered
	IDsPerProducerMax uint64 // number of ids remembered for one producer
	AddedCount        uint64 // number of entries added with an id
	DuplicateCount    uint64 // number of entries that were sent again
}

// Idempotency returns the settings and counters. It returns false, with the default settings, if
// the stream has none of its own.
func (s *StreamReader) Idempotency() (o StreamIdempotency, ok bool) {
	e, ok := s.collection.StreamMeta.Find(metaIdempotency, nil)
	if !ok {
		return StreamIdempotency{RetentionSeconds: IdempotencySecondsDefault, IDsPerProducerMax: IdempotencySizeDefault}, false
	}
	r := streamMetaDecoder{e.Value}
	return StreamIdempotency{r.number(), r.number(), r.number(), r.number()}, true
}

func (i *StreamIdempotency) append(dst []byte) []byte {
	for _, n := range [...]uint64{i.RetentionSeconds, i.IDsPerProducerMax, i.AddedCount, i.DuplicateCount} {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

func (s *StreamWriter) putIdempotency(o *StreamIdempotency) {
	s.buf = o.append(s.buf[:0])
	s.putMeta(metaIdempotency, nil, s.buf)
}

// SetIdempotency changes the settings, and forgets all IDs if they differ from the old ones. A
// setting of 0 is left unchanged.
func (s *StreamWriter) SetIdempotency(seconds, maxSize uint64) {
	c := s.Content()
	o, existed := c.Idempotency()
	was := o
	if seconds > 0 {
		o.RetentionSeconds = seconds
	}
	if maxSize > 0 {
		o.IDsPerProducerMax = maxSize
	}
	if existed && o == was && s.tx.Since(SemanticsOfRedis8) {
		return
	}
	for _, major := range [...]uint64{metaProducerID, metaProducerOrder} {
		s.deleteMetaPrefix(major, nil)
	}
	s.putIdempotency(&o)
}

// bytesHashedPerStep assumes SHA-256 on a CPU without instructions for it.
const bytesHashedPerStep = 2

// ContentID returns an id made from an entry's content, for producers that give none. Equal fields
// and values have equal ids.
func (s *StreamWriter) ContentID(producer []byte, pairs [][]byte) []byte {
	for _, b := range pairs {
		s.tx.stepMeter.chargeBudgeted(len(b) / bytesHashedPerStep)
	}
	legacy := legacyContentID(pairs)
	if _, remembered := s.LookupProducerID(producer, legacy); remembered || !s.tx.Since(SemanticsOfRedis8) {
		return legacy
	}
	return redisContentID(pairs)
}

// redisContentID is the id that Redis makes, so ids from its dumps are found. The order of the
// fields does not matter: it adds up their hashes.
func redisContentID(pairs [][]byte) []byte {
	var sum, xor xxh3.Uint128
	var text []byte
	for i := 0; i < len(pairs); i += 2 {
		text = binary.LittleEndian.AppendUint64(append(text[:0], pairs[i]...), uint64(len(pairs[i])))
		text = append(text, pairs[i+1]...)
		h := xxh3.Hash128(text)
		sum = xxh3.Uint128{Hi: sum.Hi + h.Hi, Lo: sum.Lo + h.Lo}
		xor = xxh3.Uint128{Hi: xor.Hi ^ h.Hi, Lo: xor.Lo ^ h.Lo}
	}
	id := binary.LittleEndian.AppendUint64(nil, sum.Lo^bits.RotateLeft64(xor.Hi, 1))
	return binary.LittleEndian.AppendUint64(id, sum.Hi^bits.RotateLeft64(xor.Lo, 1))
}

// legacyContentID is the id before SemanticsOfRedis8. A stream may still remember such ids
// afterwards.
func legacyContentID(pairs [][]byte) []byte {
	h := sha256.New()
	var size [binary.MaxVarintLen64]byte
	for _, b := range pairs {
		h.Write(size[:binary.PutUvarint(size[:], uint64(len(b)))])
		h.Write(b)
	}
	return h.Sum(nil)[:16]
}

// LookupProducerID returns the entry that a producer has added under an id. It returns false if no
// such id is remembered.
func (s *StreamWriter) LookupProducerID(producer, id []byte) (entry StreamID, ok bool) {
	if !s.keyExists {
		return entry, false
	}
	c := s.Content()
	e, ok := c.collection.StreamMeta.Find(metaProducerID, append(appendSized(nil, producer), id...))
	if !ok {
		return entry, false
	}
	o, _ := c.Idempotency()
	r := streamMetaDecoder{e.Value}
	entry = r.id()
	return entry, !s.idExpired(&o, r.signed())
}

// CheckDuplicate is LookupProducerID for an XADD, and counts the duplicate. given is the entry ID
// that the XADD names, or zero.
//
// The log of a Redis server names the ID of each entry that it added, and is read here much faster
// than it was written. So the entry IDs, not the clock, tell how much time has passed between two
// entries. An entry from a replication source is never a duplicate.
func (s *StreamWriter) CheckDuplicate(producer, id []byte, given StreamID) (entry StreamID, ok bool) {
	if entry, ok = s.LookupProducerID(producer, id); !ok {
		return entry, false
	}
	c := s.Content()
	o, _ := c.Idempotency()
	expired := given.Millis > entry.Millis && given.Millis-entry.Millis >= o.RetentionSeconds*1000
	if (expired || s.tx.fromSource()) && s.tx.Since(SemanticsOfRedis8) {
		return entry, false
	}
	o.DuplicateCount++
	s.putIdempotency(&o)
	return entry, true
}

// idExpired reports whether an ID that was recorded at that time is too old.
func (s *StreamWriter) idExpired(o *StreamIdempotency, at int64) bool {
	return s.tx.nowMillis-at >= int64(o.RetentionSeconds)*1000
}

// RecordProducerID records the ID under which a producer has added an entry, and evicts some old
// IDs.
func (s *StreamWriter) RecordProducerID(producer, id []byte, entry StreamID) {
	c := s.Content()
	o, _ := c.Idempotency()
	o.AddedCount++
	s.putIdempotency(&o)
	prefix := appendSized(nil, producer)
	name := append(prefix[:len(prefix):len(prefix)], id...)
	if e, existed := c.collection.StreamMeta.Find(metaProducerID, name); existed { // the id was too old, but not removed yet
		r := streamMetaDecoder{e.Value}
		s.deleteMeta(metaProducerOrder, appendRunName(prefix[:len(prefix):len(prefix)], r.id()))
	}
	c = s.Content()
	if e, existed := c.collection.StreamMeta.Find(metaProducerOrder, appendRunName(prefix[:len(prefix):len(prefix)], entry)); existed &&
		s.tx.Since(SemanticsOfRedis8) {
		s.deleteMeta(metaProducerID, append(prefix[:len(prefix):len(prefix)], e.Value...)) // an entry has one id for each producer
	}
	s.putMeta(metaProducerID, name, binary.AppendVarint(appendID(nil, entry), s.tx.nowMillis))
	s.putMeta(metaProducerOrder, appendRunName(prefix[:len(prefix):len(prefix)], entry), id)
	for range idsEvictedPerAdd {
		if !s.evictOldestID(&o, prefix) {
			return
		}
	}
}

// evictOldestID removes the oldest id of a producer if there are too many, or if it is too old.
func (s *StreamWriter) evictOldestID(o *StreamIdempotency, prefix []byte) bool {
	c := s.Content()
	rank, _ := c.collection.StreamMeta.Rank(metaProducerOrder, prefix)
	oldest, ok := c.collection.StreamMeta.At(rank)
	if !ok || oldest.OrderKey != metaProducerOrder || !hasPrefix(oldest.Name, prefix) {
		return false
	}
	name := append(prefix[:len(prefix):len(prefix)], oldest.Value...)
	sent, _ := c.collection.StreamMeta.Find(metaProducerID, name)
	r := streamMetaDecoder{sent.Value}
	r.id()
	if c.countMeta(metaProducerOrder, prefix) <= int(o.IDsPerProducerMax) && !s.idExpired(o, r.signed()) {
		return false
	}
	s.deleteMeta(metaProducerOrder, append([]byte{}, oldest.Name...))
	s.deleteMeta(metaProducerID, name)
	return true
}

// deleteMetaPrefix removes all meta elements with that major whose names start with prefix.
func (s *StreamWriter) deleteMetaPrefix(major uint64, prefix []byte) {
	c := s.Content()
	var names byteArena
	var all [][]byte
	c.eachMeta(major, prefix, nil, func(_ []byte, e *mvcc.Element) bool {
		all = append(all, names.copy(e.Name))
		return true
	})
	s.Reserve(len(all))
	for _, name := range all {
		s.deleteMeta(major, name)
	}
}

// IdempotencyCounts returns how many producers and ids the stream remembers. Ids that are too old
// count until they are removed.
func (s *StreamReader) IdempotencyCounts() (producers, ids int) {
	ids = s.countMeta(metaProducerID, nil)
	for rank, _ := s.collection.StreamMeta.Rank(metaProducerID, nil); ; producers++ {
		e, ok := s.collection.StreamMeta.At(rank)
		if !ok || e.OrderKey != metaProducerID {
			return producers, ids
		}
		r := streamMetaDecoder{e.Name}
		r.bytes()
		rank += s.countMeta(metaProducerID, e.Name[:len(e.Name)-len(r.unread)])
	}
}
