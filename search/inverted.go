package search

import (
	"math/bits"
	"slices"

	"github.com/zeebo/xxh3"
)

// Inverted is the data structure that speeds up the searches of one Index. It never changes: an
// update returns a new one that shares most of its memory. So a search needs no lock, however long
// it takes.
//
// It is a list of segments, as in Lucene. A changed document goes into a new segment, and is marked
// dead in its old one. Segments of a similar size are merged, which drops the dead documents:
//
//	[a b c d]                 update b and e, delete c
//	[a - - d] [b e]           the first one is half dead, and is rewritten
//	[a d] [b e]
//
// The zero value is empty.
type Inverted struct{ parts []part }

// part is a segment with the documents that are still live.
type part struct {
	*segment
	live       docSet
	liveCount  int
	wordTotals []int // for each field, the words of all live documents
	isPrivate  bool  // no other Inverted shares live and wordTotals
}

// Sizes of segments. A document counts as one, or as one for each bytesPerUnit.
const (
	bytesPerUnit = 1024
	mergeFactor  = 4       // this many segments within that factor of each other's size are merged
	fullSegment  = 1 << 14 // a segment of this size is not merged with others

	// segmentDocumentsMax follows from these. Document numbers, plus 1, must fit 16 bits.
	segmentDocumentsMax uint16 = mergeFactor * (fullSegment - 1)

	deadDivisor = 8 // a segment is rewritten when more than one in this many documents is dead
)

// Update returns an Inverted without the documents at some keys, and with those of b. All keys of b
// must be among them, unless they are new.
//
// The old Inverted stays in memory meanwhile. So one call rewrites only about one full segment for
// its dead documents, and leaves the others to later calls: see HasGarbage.
func (in Inverted) Update(keys [][]byte, b *Builder) Inverted {
	b.finishSegment()
	in = in.without(keys)
	in.parts = slices.DeleteFunc(append(in.parts, b.finished...), func(p part) bool { return p.liveCount == 0 })
	for left := b.limits.fullBytes; left > 0 && in.HasGarbage(); left -= in.parts[len(in.parts)-1].bytes {
		in.merge(b.document.index, []int{slices.IndexFunc(in.parts, part.hasGarbage)})
	}
	for chosen := in.chooseMerge(b.limits); chosen != nil; chosen = in.chooseMerge(b.limits) {
		in.merge(b.document.index, chosen)
	}
	return in
}

// HasGarbage reports whether an Update would free memory even without any changes.
func (in Inverted) HasGarbage() bool { return slices.ContainsFunc(in.parts, part.hasGarbage) }

func (p part) hasGarbage() bool { return p.len()-p.liveCount > p.len()/deadDivisor }

// merge replaces the parts at some positions, which are in order, by one.
func (in *Inverted) merge(x *Index, chosen []int) {
	var parts []part
	for _, i := range slices.Backward(chosen) {
		parts, in.parts = append(parts, in.parts[i]), slices.Delete(in.parts, i, i+1)
	}
	slices.Reverse(parts)
	in.parts = append(in.parts, mergeParts(x, parts))
}

// without returns a copy without the documents at some keys.
func (in Inverted) without(keys [][]byte) Inverted {
	in.parts = slices.Clone(in.parts)
	for i := range in.parts {
		in.parts[i].isPrivate = false
	}
	for _, key := range keys {
		hash := xxh3.Hash(key)
		for i := range in.parts {
			p := &in.parts[i]
			if doc, ok := p.find(key, hash); ok && p.live.has(doc) {
				p.remove(doc)
				break
			}
		}
	}
	return in
}

// remove marks a live document dead.
func (p *part) remove(doc int) {
	if !p.isPrivate {
		p.live = slices.Clone(p.live)
		p.wordTotals = slices.Clone(p.wordTotals)
		p.isPrivate = true
	}
	p.live.remove(doc)
	p.liveCount--
	for i := range p.fields {
		if counts := p.fields[i].wordCounts; counts != nil {
			p.wordTotals[i] -= int(counts[doc])
		}
	}
}

// chooseMerge returns the positions of the parts that should become one, in order, or nil.
func (in Inverted) chooseMerge(limits builderLimits) []int {
	bySize := map[int][]int{}
	for i := range in.parts {
		p := &in.parts[i]
		if size := max(p.liveCount, int(p.liveBytes()/bytesPerUnit)); size < fullSegment && p.liveBytes() < limits.fullBytes {
			class := (bits.Len(uint(size)) - 1) / 2 // the logarithm to the base mergeFactor
			bySize[class] = append(bySize[class], i)
			if len(bySize[class]) == mergeFactor {
				return bySize[class]
			}
		}
	}
	return nil
}

func (p *part) liveBytes() int64 { return p.bytes * int64(p.liveCount) / int64(p.len()) }

// matchable returns the documents that can be in a result, in a new set.
func (p *part) matchable() docSet { return slices.Clone(p.live).keep(p.valid) }

// Len returns the number of keys.
func (in Inverted) Len() (n int) {
	for i := range in.parts {
		n += in.parts[i].liveCount
	}
	return n
}

// Size is the memory of an Inverted in bytes, and the parts of it that FT.INFO names.
type Size struct {
	Total   int64
	Live    int64 // without the share of dead documents, which later updates free
	Terms   int64
	Vectors int64
	Keys    int64
	Sorting int64

	Postings int // a count
}

// ExpectedBytes returns the memory that indexes need over time for some bytes of live documents.
// It includes the dead documents that segments may have before they are rewritten.
func ExpectedBytes(live int64) int64 { return live + live/(deadDivisor-1) }

// Bytes returns Size.Total and Size.Live.
func (in Inverted) Bytes() (total, live int64) {
	for i := range in.parts {
		total, live = total+in.parts[i].bytes, live+in.parts[i].liveBytes()
	}
	return total, live
}

// Size measures the Inverted.
func (in Inverted) Size() (s Size) {
	s.Total, s.Live = in.Bytes()
	for _, p := range in.parts {
		s.Keys += p.keys.bytes() + bytesOf(p.keyTable)
		for i := range p.fields {
			f := &p.fields[i]
			s.Terms += f.terms.bytes() + f.postings.bytes() + bytesOf(f.byStem)
			s.Vectors += f.vectors.bytes() + bytesOf(f.components)
			s.Sorting += f.sortTexts.bytes()
			s.Postings += len(f.postings.values)
		}
	}
	return s
}

// IndexedSource is a Source that may have an Inverted.
type IndexedSource interface {
	Source
	// Indexed returns the Inverted of an index, or false if the search has to walk.
	Indexed(x *Index) (Indexed, bool)
	// Status describes the Inverted of an index.
	Status(x *Index) (State, Size)
	// Probe is Load for any keys. It skips those that Walk would not visit.
	Probe(keys [][]byte, names []string, visit func(key []byte, values [][]byte))
}

// State says whether a node has the Inverted of an index. Searches walk unless it is Ready.
type State string

// The states, as FT.INFO shows them.
const (
	Building State = "building"
	Ready    State = "ready"
	TooLarge State = "too large"
)

// Indexed is an Inverted, and how the revision of a search differs from it.
type Indexed struct {
	Inverted Inverted
	// Changed are keys with the prefixes of the index, each once. Any key that the search sees
	// differently than Inverted has it must be among them, apart from the two cases below.
	Changed [][]byte
	// The search sees all keys and fields with a deadline after NowMillis as not expired.
	NowMillis int64
	// Hides reports whether the search does not see a key. It may be nil.
	Hides func(key []byte) bool
}

// start calls visit with each document of the source, or with only those for which the index cannot
// answer. In that case it returns an Inverted with all the others.
func (d *document) start(visit func()) (rest Inverted, ok bool) {
	var indexed Indexed
	source, ok := d.source.(IndexedSource)
	if ok {
		indexed, ok = source.Indexed(d.index)
	}
	if !ok {
		d.walk(visit)
		return rest, false
	}
	d.spend(len(indexed.Changed) * len(indexed.Inverted.parts))
	rest, unknown := indexed.Inverted.without(indexed.Changed), slices.Clip(indexed.Changed)
	for i := range rest.parts {
		unknown = rest.parts[i].removeUnknown(unknown, &indexed, d)
	}
	source.Probe(unknown, d.index.StoredNames(), d.visiting(visit))
	return rest, true
}

// removeUnknown removes the documents that are hidden, opaque or may have expired. It appends the
// keys of the latter two.
func (p *part) removeUnknown(keys [][]byte, indexed *Indexed, d *document) [][]byte {
	const stepsPerHiddenTest = 10
	if indexed.Hides != nil {
		d.spend(p.liveCount * stepsPerHiddenTest)
		for doc := range p.live.all() {
			if indexed.Hides(p.keys.at(doc)) {
				p.remove(doc)
			}
		}
	}
	take := func(doc int) {
		if p.live.has(doc) {
			d.source.Reserve(sliceBytes)
			keys = append(keys, p.keys.at(doc))
			p.remove(doc)
		}
	}
	for _, doc := range p.opaque {
		take(int(doc))
	}
	if p.firstDeadline <= indexed.NowMillis {
		for doc, deadline := range p.deadlines {
			if deadline <= indexed.NowMillis {
				take(doc)
			}
		}
	}
	return keys
}

// sliceBytes is the size of a slice's header.
const sliceBytes = 24
