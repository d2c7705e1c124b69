package mvcc

import (
	"slices"
	"unsafe"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// keyHashTable finds the cells of one keyspace by the hash of their key. It keeps them in hash
// order, which is the order of SCAN. A SCAN cursor is the hash at which to continue, and stays
// valid whatever is added, removed or split meanwhile.
//
// The top rootBits of the hash select a slot of the root. Below it is an extendible directory of
// segments. Each segment is a sorted array of 8-byte entries: the remaining tagBits of the hash,
// then the cell's handle. A full segment is split in two at its middle bit. That touches neither
// cells nor other segments, so the whole table never has to be rehashed at once. Since hashes are
// uniform, an entry's index in its segment can be guessed to within a cache line or two. (Open
// addressing uses as much memory at its usual load and has no order; a sorted tree of handles has
// order, but each comparison costs a cache miss.)
type keyHashTable struct {
	arena           *slab.Arena
	rootDirectories [1 << rootBits]*hashDirectory
	keyCount        int
	directoryTotal  *int64 // keyIndex.directoryBytes
}

type hashDirectory struct {
	segments  []hashSegment // 1<<depthBits of them; a segment of lower depth fills several equal ones
	depthBits uint8
}

type hashSegment struct {
	entriesHandle uint32
	entryCount    uint16
	cap           uint16
	depthBits     uint8 // number of top bits of the tag that all its entries share
}

const (
	rootBits        = 6
	tagBits         = 32
	segmentMax      = 256 // entries of a segment before it is split: 2 KiB
	segmentStep     = 32  // entries by which its capacity grows
	segmentFirst    = 4
	segmentMergeMax = segmentMax * 5 / 8 // entries up to which the halves of a split are merged again
	depthMax        = 24                 // segments of this depth are not split any more, and grow up to segmentLimit
	segmentLimit    = 8192
	pickWalkMax     = 64 * segmentMax
	pickAttempts    = 256
)

func (ki *keyIndex) newTable() *keyHashTable {
	return &keyHashTable{arena: ki.hashTableArena, directoryTotal: &ki.directoryBytes}
}

func (t *keyHashTable) countDirectorySlots(n int) {
	*t.directoryTotal += int64(n) * int64(unsafe.Sizeof(hashSegment{}))
}

func entry(tag, ref uint32) uint64 { return uint64(tag)<<32 | uint64(ref) }

func (t *keyHashTable) entries(s *hashSegment) []uint64 {
	return unsafe.Slice((*uint64)(t.arena.Pointer(slab.SlotRef(s.entriesHandle))), int(s.entryCount))
}

func (d *hashDirectory) at(tag uint32) *hashSegment { return &d.segments[tag>>(tagBits-d.depthBits)] }

// seek returns the index of the first entry whose tag is not below the given one.
func seek(list []uint64, tag uint32, depth uint8) int {
	i := int(uint64(tag<<depth) * uint64(len(list)) >> 32)
	for i < len(list) && uint32(list[i]>>32) < tag {
		i++
	}
	for i > 0 && uint32(list[i-1]>>32) >= tag {
		i--
	}
	return i
}

// find returns the handle of the cell with that key, or 0 if there is none.
func (t *keyHashTable) find(h *indexMemory, hash uint64, key []byte) uint32 {
	d := t.rootDirectories[hash>>tagBits]
	if d == nil {
		return 0
	}
	tag := uint32(hash)
	s := d.at(tag)
	if s.entryCount == 0 {
		return 0
	}
	list := t.entries(s)
	for i := seek(list, tag, s.depthBits); i < len(list) && uint32(list[i]>>32) == tag; i++ {
		if ref := uint32(list[i]); string(h.key(h.cell(ref))) == string(key) {
			return ref
		}
	}
	return 0
}

// eachWithHash calls fn with the handles that have exactly that hash.
func (t *keyHashTable) eachWithHash(hash uint64, fn func(ref uint32)) {
	d, tag := t.rootDirectories[hash>>tagBits], uint32(hash)
	if d == nil || d.at(tag).entryCount == 0 {
		return
	}
	list := t.entries(d.at(tag))
	for i := seek(list, tag, d.at(tag).depthBits); i < len(list) && uint32(list[i]>>32) == tag; i++ {
		fn(uint32(list[i]))
	}
}

// insert adds a handle that is not in the table.
func (t *keyHashTable) insert(hash uint64, ref uint32) {
	d := t.rootDirectories[hash>>tagBits]
	if d == nil {
		d = &hashDirectory{segments: make([]hashSegment, 1)}
		t.rootDirectories[hash>>tagBits] = d
		t.countDirectorySlots(1)
	}
	tag := uint32(hash)
	s := d.at(tag)
	for s.entryCount >= segmentMax && s.depthBits < depthMax {
		t.split(d, tag)
		s = d.at(tag)
	}
	now := *s
	if now.entryCount == now.cap {
		now = t.resize(now, now.cap+growth(now.cap))
	}
	now.entryCount++
	list := t.entries(&now)
	i := seek(list[:now.entryCount-1], tag, now.depthBits)
	copy(list[i+1:], list[i:])
	list[i] = entry(tag, ref)
	d.set(tag, now)
	t.keyCount++
}

// remove removes a handle, which must be in the table.
func (t *keyHashTable) remove(hash uint64, ref uint32) {
	d, tag := t.rootDirectories[hash>>tagBits], uint32(hash)
	now := *d.at(tag)
	list := t.entries(&now)
	i := seek(list, tag, now.depthBits)
	for list[i] != entry(tag, ref) {
		i++
	}
	copy(list[i:], list[i+1:])
	now.entryCount--
	t.keyCount--
	switch {
	case now.entryCount == 0:
		t.arena.Free(slab.SlotRef(now.entriesHandle))
		now.entriesHandle, now.cap = 0, 0
	case now.cap > segmentStep && now.entryCount+2*segmentStep <= now.cap:
		now = t.resize(now, now.cap-segmentStep)
	case now.cap > segmentFirst && now.cap <= 2*segmentStep && now.entryCount <= now.cap/4:
		now = t.resize(now, now.cap/2)
	}
	d.set(tag, now)
	for t.merge(d, tag) {
	}
}

// merge undoes the last split of tag's segment if few entries are left, and reports whether it did.
// So the memory of a table, and the time of pick, do not depend on how large it once was.
func (t *keyHashTable) merge(d *hashDirectory, tag uint32) bool {
	depth := d.at(tag).depthBits
	if depth == 0 {
		return false
	}
	bit := uint32(1) << (tagBits - depth)
	low, high := d.at(tag&^bit), d.at(tag|bit)
	if low.depthBits != high.depthBits || low.entryCount+high.entryCount > segmentMergeMax {
		return false
	}
	list := make([]uint64, 0, segmentMergeMax)
	for _, s := range []*hashSegment{low, high} {
		if s.cap > 0 {
			list = append(list, t.entries(s)...)
			t.arena.Free(slab.SlotRef(s.entriesHandle))
		}
	}
	d.set(tag, t.part(list, depth-1))
	if !slices.ContainsFunc(d.segments, func(s hashSegment) bool { return s.depthBits == d.depthBits }) {
		d.halve()
		t.countDirectorySlots(-len(d.segments))
	}
	return true
}

// replace gives the entry of a handle, which must be in the table, another handle.
func (t *keyHashTable) replace(hash uint64, from, to uint32) {
	tag := uint32(hash)
	s := t.rootDirectories[hash>>tagBits].at(tag)
	list := t.entries(s)
	list = list[seek(list, tag, s.depthBits):]
	list[slices.Index(list, entry(tag, from))] = entry(tag, to)
}

// evacuate moves the segments of one directory out of the chunks that the arena is emptying. It
// returns the size of the directory.
func (t *keyHashTable) evacuate(root int) int {
	d := t.rootDirectories[root]
	if d == nil {
		return 0
	}
	for i := range d.segments {
		if s := d.segments[i]; s.cap > 0 && t.arena.Evacuating(slab.SlotRef(s.entriesHandle)) {
			d.set(uint32(i)<<(tagBits-d.depthBits), t.resize(s, s.cap))
		}
	}
	return len(d.segments)
}

func growth(capacity uint16) uint16 {
	switch {
	case capacity == 0:
		return segmentFirst
	case capacity < segmentStep:
		return capacity
	case capacity >= segmentLimit:
		panic("mvcc: more equal hashes than a segment of the table can hold")
	}
	return segmentStep
}

// resize moves a segment's entries to a slot of another size. If the slab rounds both sizes to the
// same class, that is wasted work, but correct.
func (t *keyHashTable) resize(s hashSegment, capacity uint16) hashSegment {
	old := s
	s.cap = capacity
	s.entriesHandle = uint32(t.arena.Alloc(int(capacity) * 8))
	if old.cap > 0 {
		copy(t.entries(&s), t.entries(&old))
		t.arena.Free(slab.SlotRef(old.entriesHandle))
	}
	return s
}

// set writes a segment into all its slots of the directory.
func (d *hashDirectory) set(tag uint32, s hashSegment) {
	width := 1 << (d.depthBits - s.depthBits)
	first := int(tag>>(tagBits-d.depthBits)) &^ (width - 1)
	for i := range width {
		d.segments[first+i] = s
	}
}

// split cuts the segment of tag in two by its next bit.
func (t *keyHashTable) split(d *hashDirectory, tag uint32) {
	s := *d.at(tag)
	if s.depthBits == d.depthBits {
		t.countDirectorySlots(len(d.segments))
		d.double()
	}
	list := t.entries(&s)
	bit := uint32(1) << (tagBits - 1 - s.depthBits)
	middle := 0
	for middle < len(list) && uint32(list[middle]>>32)&bit == 0 {
		middle++
	}
	low, high := t.part(list[:middle], s.depthBits+1), t.part(list[middle:], s.depthBits+1)
	t.arena.Free(slab.SlotRef(s.entriesHandle))
	d.set(tag&^bit, low)
	d.set(tag|bit, high)
}

func (t *keyHashTable) part(list []uint64, depth uint8) hashSegment {
	s := hashSegment{depthBits: depth, entryCount: uint16(len(list))}
	if s.entryCount == 0 {
		return s
	}
	for s.cap < s.entryCount {
		s.cap += growth(s.cap)
	}
	s.entriesHandle = uint32(t.arena.Alloc(int(s.cap) * 8))
	copy(t.entries(&s), list)
	return s
}

func (d *hashDirectory) double() {
	slots := make([]hashSegment, 2*len(d.segments))
	for i, s := range d.segments {
		slots[2*i], slots[2*i+1] = s, s
	}
	d.segments, d.depthBits = slots, d.depthBits+1
}

func (d *hashDirectory) halve() {
	slots := make([]hashSegment, len(d.segments)/2)
	for i := range slots {
		slots[i] = d.segments[2*i]
	}
	d.segments, d.depthBits = slots, d.depthBits-1
}

// ascend calls fn with the handles whose hash is at least from, in the order of hashes, until fn
// returns false.
func (t *keyHashTable) ascend(from uint64, fn func(hash uint64, ref uint32) bool) {
	for c := (hashCursor{table: t, nextSegment: from}); ; {
		if hash := c.hash(); hash == hashEnd || !fn(hash, c.take()) {
			return
		}
	}
}

// hashEnd is greater than any hash.
const hashEnd = 1 << hashBits

// hashCursor reads a table in the order of hashes. The table must not change meanwhile.
type hashCursor struct {
	table       *keyHashTable
	entries     []uint64 // the rest of the current segment
	root        uint64   // the slot of that segment's directory
	nextSegment uint64   // the hash at which to continue after it
}

// hash returns that of the current entry, or hashEnd if none is left.
func (c *hashCursor) hash() uint64 {
	for len(c.entries) == 0 {
		if c.nextSegment >= hashEnd {
			return hashEnd
		}
		c.root = c.nextSegment >> tagBits
		tag, spanBits := uint32(c.nextSegment), tagBits
		if d := c.table.rootDirectories[c.root]; d != nil {
			s := d.at(tag)
			if spanBits -= int(s.depthBits); s.entryCount > 0 {
				list := c.table.entries(s)
				c.entries = list[seek(list, tag, s.depthBits):]
			}
		}
		c.nextSegment = (c.nextSegment | (1<<spanBits - 1)) + 1
	}
	return c.root<<tagBits | c.entries[0]>>32
}

// take returns the handle of the entry that hash has found, and moves past it.
func (c *hashCursor) take() (ref uint32) {
	ref, c.entries = uint32(c.entries[0]), c.entries[1:]
	return ref
}

// directoryBytes returns the memory of the table without its segments.
func (t *keyHashTable) directoryBytes() (n int64) {
	for _, d := range t.rootDirectories {
		if d != nil {
			n += int64(len(d.segments)) * int64(unsafe.Sizeof(hashSegment{}))
		}
	}
	return n
}

// pick returns a handle chosen by seed, each with about the same probability, or 0 if the table is
// empty. In a small table it counts up to the handle. In a large one it probes random positions
// until it hits an entry, so every entry is equally likely. That takes few attempts if the
// directory is well filled. Otherwise the table is walked from a random position.
func (t *keyHashTable) pick(seed uint64) uint32 {
	if t.keyCount <= pickWalkMax {
		return t.nth(splitMix(seed))
	}
	if e := t.probe(seed, t.depth()); e != nil {
		return uint32(*e)
	}
	return t.pickFrom(splitMix(seed) >> (64 - hashBits))
}

// depth returns that of the deepest directory.
func (t *keyHashTable) depth() (depth uint8) {
	for _, d := range t.rootDirectories {
		if d != nil {
			depth = max(depth, d.depthBits)
		}
	}
	return depth
}

// probe returns the address of a random entry without reading it, or nil if it hits none.
func (t *keyHashTable) probe(seed uint64, depth uint8) *uint64 {
	for range pickAttempts {
		seed = splitMix(seed)
		pos := seed >> (64 - hashBits)
		d := t.rootDirectories[pos>>tagBits]
		if d == nil {
			continue
		}
		tag, index := uint32(pos), int(seed&(segmentMax-1))
		s := d.at(tag)
		// A segment of low depth covers several positions, and counts only at the first.
		if tag<<s.depthBits>>(tagBits-(depth-s.depthBits)) == 0 && index < int(s.entryCount) {
			return &t.entries(s)[index]
		}
	}
	return nil
}

func (t *keyHashTable) nth(seed uint64) uint32 {
	if t.keyCount == 0 {
		return 0
	}
	k := int(seed % uint64(t.keyCount))
	for _, d := range t.rootDirectories {
		if d == nil {
			continue
		}
		for i := 0; i < len(d.segments); i += 1 << (d.depthBits - d.segments[i].depthBits) {
			s := &d.segments[i]
			if k < int(s.entryCount) {
				return uint32(t.entries(s)[k])
			}
			k -= int(s.entryCount)
		}
	}
	panic("mvcc: the table holds fewer entries than it counts")
}

func (t *keyHashTable) pickFrom(hash uint64) (ref uint32) {
	first := func(_ uint64, r uint32) bool { ref = r; return false }
	t.ascend(hash, first)
	if ref == 0 {
		t.ascend(0, first)
	}
	return ref
}

// drop frees the segments of one directory and returns how many entries they had, or -1 if no
// directory is left.
func (t *keyHashTable) drop() int {
	for i, d := range t.rootDirectories {
		if d == nil {
			continue
		}
		n := 0
		for j := 0; j < len(d.segments); j += 1 << (d.depthBits - d.segments[j].depthBits) {
			if s := d.segments[j]; s.cap > 0 {
				n += int(s.entryCount)
				t.arena.Free(slab.SlotRef(s.entriesHandle))
			}
		}
		t.rootDirectories[i] = nil
		t.countDirectorySlots(-len(d.segments))
		t.keyCount -= n
		return n
	}
	return -1
}
