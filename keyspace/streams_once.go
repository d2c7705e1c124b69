package keyspace

import (
	"crypto/sha256"
	"encoding/binary"
	"math/bits"

	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/zeebo/xxh3"
)

// A producer that does not know whether its XADD has happened sends it again, with the same id of its own. The stream remembers those ids
// for a while, and replies with the existing entry. Each id takes two elements on the side: one to find it, and one to remove the oldest.
//
//	XADD s IDMP p 7 * a 1      7 sent: p 7 = 5-0     8 order: p 5-0 = 7
const (
	OnceSecondsUsual = 100
	OnceSecondsMax   = 86_400
	OnceMostUsual    = 100
	OnceMostMax      = 10_000

	onceCleaned = 2 // how many old ids an XADD removes at most: more than it adds
)

// StreamOnce has the settings and counters for entries with an id of their producer.
type StreamOnce struct {
	Seconds    uint64 // how long an id is remembered
	Most       uint64 // number of ids remembered for one producer
	Added      uint64 // number of entries added with an id
	Duplicates uint64 // number of entries that were sent again
}

// Once returns the settings and counters. It returns false, with the default settings, if the stream has none of its own.
func (c *StreamContent) Once() (o StreamOnce, ok bool) {
	e, ok := c.c.Side.Find(sideOnce, nil)
	if !ok {
		return StreamOnce{Seconds: OnceSecondsUsual, Most: OnceMostUsual}, false
	}
	r := sideReader{e.Value}
	return StreamOnce{r.number(), r.number(), r.number(), r.number()}, true
}

func (o *StreamOnce) append(dst []byte) []byte {
	for _, n := range [...]uint64{o.Seconds, o.Most, o.Added, o.Duplicates} {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

func (s *Stream) putOnce(o *StreamOnce) {
	s.room = o.append(s.room[:0])
	s.putSide(sideOnce, nil, s.room)
}

// SetOnce changes the settings, and forgets all ids if they are new. A setting of 0 stays as it is.
func (s *Stream) SetOnce(seconds, most uint64) {
	c := s.Content()
	o, had := c.Once()
	was := o
	if seconds > 0 {
		o.Seconds = seconds
	}
	if most > 0 {
		o.Most = most
	}
	if had && o == was && s.tx.Since(SemanticsOfRedis8) {
		return
	}
	for _, major := range [...]uint64{sideSent, sideOrder} {
		s.dropSides(major, nil)
	}
	s.putOnce(&o)
}

// bytesHashedOfStep is for SHA-256 on a processor without instructions for it.
const bytesHashedOfStep = 2

// ContentID returns an id made from an entry's content, for producers that give none. Equal fields and values have equal ids.
func (s *Stream) ContentID(producer []byte, pairs [][]byte) []byte {
	for _, b := range pairs {
		s.tx.work.more(len(b) / bytesHashedOfStep)
	}
	first := firstContentID(pairs)
	if _, remembered := s.Remembered(producer, first); remembered || !s.tx.Since(SemanticsOfRedis8) {
		return first
	}
	return redisContentID(pairs)
}

// redisContentID is the id that Redis makes, so ids from its dumps are found. The order of the fields does not matter: it adds up their hashes.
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

// firstContentID is the id before SemanticsOfRedis8. A stream may still remember such ids afterwards.
func firstContentID(pairs [][]byte) []byte {
	h := sha256.New()
	var size [binary.MaxVarintLen64]byte
	for _, b := range pairs {
		h.Write(size[:binary.PutUvarint(size[:], uint64(len(b)))])
		h.Write(b)
	}
	return h.Sum(nil)[:16]
}

// Remembered returns the entry that a producer has added under an id. It returns false if no such id is remembered.
func (s *Stream) Remembered(producer, id []byte) (entry StreamID, ok bool) {
	if !s.live {
		return entry, false
	}
	c := s.Content()
	e, ok := c.c.Side.Find(sideSent, append(appendSized(nil, producer), id...))
	if !ok {
		return entry, false
	}
	o, _ := c.Once()
	r := sideReader{e.Value}
	entry = r.id()
	return entry, !s.forgotten(&o, r.signed())
}

// Sent is Remembered for an XADD, and counts the duplicate. given is the id that the XADD names for its entry, or zero.
//
// The log of a Redis server names the id of each entry that it has added, and is read here much faster than it was written. So the ids tell how much
// time has passed between two entries, and an entry of a followed server is never a duplicate.
func (s *Stream) Sent(producer, id []byte, given StreamID) (entry StreamID, ok bool) {
	if entry, ok = s.Remembered(producer, id); !ok {
		return entry, false
	}
	c := s.Content()
	o, _ := c.Once()
	late := given.Millis > entry.Millis && given.Millis-entry.Millis >= o.Seconds*1000
	if (late || s.tx.follows()) && s.tx.Since(SemanticsOfRedis8) {
		return entry, false
	}
	o.Duplicates++
	s.putOnce(&o)
	return entry, true
}

// forgotten reports whether an id that was given at a time is too old.
func (s *Stream) forgotten(o *StreamOnce, at int64) bool { return s.tx.now-at >= int64(o.Seconds)*1000 }

// Remember notes the id under which a producer has added an entry, and forgets some old ones.
func (s *Stream) Remember(producer, id []byte, entry StreamID) {
	c := s.Content()
	o, _ := c.Once()
	o.Added++
	s.putOnce(&o)
	prefix := appendSized(nil, producer)
	name := append(prefix[:len(prefix):len(prefix)], id...)
	if e, had := c.c.Side.Find(sideSent, name); had { // the id was too old, but not removed yet
		r := sideReader{e.Value}
		s.dropSide(sideOrder, appendRunName(prefix[:len(prefix):len(prefix)], r.id()))
	}
	c = s.Content()
	if e, had := c.c.Side.Find(sideOrder, appendRunName(prefix[:len(prefix):len(prefix)], entry)); had && s.tx.Since(SemanticsOfRedis8) {
		s.dropSide(sideSent, append(prefix[:len(prefix):len(prefix)], e.Value...)) // an entry has one id for each producer
	}
	s.putSide(sideSent, name, binary.AppendVarint(appendID(nil, entry), s.tx.now))
	s.putSide(sideOrder, appendRunName(prefix[:len(prefix):len(prefix)], entry), id)
	for range onceCleaned {
		if !s.forgetOldest(&o, prefix) {
			return
		}
	}
}

// forgetOldest removes the oldest id of a producer if there are too many, or if it is too old.
func (s *Stream) forgetOldest(o *StreamOnce, prefix []byte) bool {
	c := s.Content()
	rank, _ := c.c.Side.Rank(sideOrder, prefix)
	oldest, ok := c.c.Side.At(rank)
	if !ok || oldest.Major != sideOrder || !hasPrefix(oldest.Name, prefix) {
		return false
	}
	name := append(prefix[:len(prefix):len(prefix)], oldest.Value...)
	sent, _ := c.c.Side.Find(sideSent, name)
	r := sideReader{sent.Value}
	r.id()
	if c.sideCount(sideOrder, prefix) <= int(o.Most) && !s.forgotten(o, r.signed()) {
		return false
	}
	s.dropSide(sideOrder, append([]byte{}, oldest.Name...))
	s.dropSide(sideSent, name)
	return true
}

// dropSides removes all elements on the side that have a major and whose names begin with prefix.
func (s *Stream) dropSides(major uint64, prefix []byte) {
	c := s.Content()
	var names arena
	var all [][]byte
	c.sides(major, prefix, nil, func(_ []byte, e *mvcc.Element) bool {
		all = append(all, names.copy(e.Name))
		return true
	})
	s.Reserve(len(all))
	for _, name := range all {
		s.dropSide(major, name)
	}
}

// OnceCounts returns how many producers and ids the stream remembers. Ids that are too old count until they are removed.
func (c *StreamContent) OnceCounts() (producers, ids int) {
	ids = c.sideCount(sideSent, nil)
	for rank, _ := c.c.Side.Rank(sideSent, nil); ; producers++ {
		e, ok := c.c.Side.At(rank)
		if !ok || e.Major != sideSent {
			return producers, ids
		}
		r := sideReader{e.Name}
		r.bytes()
		rank += c.sideCount(sideSent, e.Name[:len(e.Name)-len(r.b)])
	}
}
