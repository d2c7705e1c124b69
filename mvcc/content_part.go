package mvcc

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"
)

// Hashing all content takes as long as reading it, and compaction may pass the revision before the
// hash is done. So members compare their content in small parts, each at its own revision.

// PartBitsMax limits how small parts may be.
const PartBitsMax = 24

// Part is one of 1<<Bits equal parts of all keys, by the hashes of their names. It has the same
// keys on every replica. Number counts from 0.
type Part struct {
	Number uint64
	Bits   uint8 // at most PartBitsMax
}

// Valid reports whether there is such a part.
func (p Part) Valid() bool { return p.Bits <= PartBitsMax && p.Number>>p.Bits == 0 }

// PartHasher computes the content hash of one part of a view. The sum over all parts of a view is
// the hash that Hasher computes.
type PartHasher struct {
	h      Hasher
	at, to uint64 // name hashes: where to continue in h.databases[0], and where the part ends
	from   uint64

	// Items that Step found but has not added yet.
	cold        []coldItem
	collections []collectionKey
}

type coldItem struct {
	db uint32
	it Item
}

// valueRow returns the revision of the row that holds the value.
func (c *coldItem) valueRow() Revision {
	if c.it.Len > inlineMax {
		return c.it.row
	}
	return c.it.Mod
}

type collectionKey struct {
	db  uint32
	ks  Keyspace
	key []byte
}

// PartHasher begins the content hash of a part of the view at main. It needs RLock.
func (s *Store) PartHasher(main uint64, p Part) (*PartHasher, error) {
	v, err := s.At(main)
	if err != nil {
		return nil, err
	}
	if !p.Valid() {
		panic(fmt.Sprintf("mvcc: there is no part %d of 1<<%d", p.Number, p.Bits))
	}
	width := uint64(1) << (hashBits - p.Bits)
	from := p.Number * width
	return &PartHasher{h: Hasher{v: v, databases: v.Databases()}, from: from, at: from, to: from + width}, nil
}

// Step adds about n more keys and reports whether those were the last. It needs RLock, which pause
// releases for a moment, so that a large collection does not block writes for long. Call Load after
// the last Step; it may also run between Steps. Step returns ErrCompacted if compaction passed the
// view.
func (p *PartHasher) Step(n int, pause Pause) (done bool, err error) {
	if err := p.h.v.Err(); err != nil {
		return false, err
	}
	if len(p.h.databases) == 0 {
		return true, nil
	}
	base := p.h.databases[0]
	next := p.h.v.Scan(base.Keyspace, p.at, n, func(it Item) {
		switch {
		case err != nil || p.h.v.s.hash.name(it.Key) >= p.to:
		case it.coll != 0 || it.Len >= LongString:
			p.collections = append(p.collections, collectionKey{base.Database, base.Keyspace, bytes.Clone(it.Key)})
		case it.Cold:
			it.Key = bytes.Clone(it.Key)
			p.cold = append(p.cold, coldItem{base.Database, it})
		default:
			err = p.h.add(base.Database, it)
		}
	})
	if err != nil {
		return false, err
	}
	if p.at = next; next == 0 || next >= p.to {
		p.h.databases, p.at = p.h.databases[1:], p.from
	}
	for _, k := range p.collections {
		if err := p.collection(k, pause); err != nil {
			return false, err
		}
	}
	p.collections = p.collections[:0]
	return len(p.h.databases) == 0, nil
}

// collection adds the collection or the long string of a key.
func (p *PartHasher) collection(k collectionKey, pause Pause) error {
	if err := p.h.v.Err(); err != nil {
		return err
	}
	it, ok := p.h.v.Lookup(k.ks, k.key)
	if !ok {
		return fmt.Errorf("content of key %q: it is not where a scan had found it", k.key)
	}
	it.Key = k.key // pause has invalidated the item's own key
	if it.coll == 0 {
		p.longString(k.db, it, pause)
		return nil
	}
	c, err := p.h.v.Pin(it, pause)
	if err != nil {
		return err
	}
	defer c.Release()
	sum, err := p.h.elements(c, it.Type)
	if err == nil {
		p.h.mix(k.db, it, sum)
	}
	return err
}

// PendingLoads returns how many values Load still has to read.
func (p *PartHasher) PendingLoads() int { return len(p.cold) }

// Load adds at most max of the values that are on disk only. It needs no lock. It reads the values
// in the order in which they are stored: neighbours share a block, and reading a block takes as
// long as hashing a hundred values. It returns ErrCompacted if compaction passed the view.
func (p *PartHasher) Load(max int) (err error) {
	if len(p.cold) == 0 {
		return nil
	}
	// the lowest row goes last, where the loop takes it first
	slices.SortFunc(p.cold, func(a, b coldItem) int { return b.valueRow().Compare(a.valueRow()) })
	rows, err := p.h.v.s.db.NewIter(&pebble.IterOptions{LowerBound: []byte{'v'}, UpperBound: []byte{'v' + 1}})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for ; max > 0 && len(p.cold) > 0; max-- {
		c := &p.cold[len(p.cold)-1]
		value, err := p.read(rows, &c.it)
		if err != nil {
			return fmt.Errorf("content of key %q at %v: %w", c.it.Key, c.it.Mod, err)
		}
		p.h.mix(c.db, c.it, xxhash.Sum64(value))
		p.cold = p.cold[:len(p.cold)-1]
	}
	return nil
}

// read is View.Load for ascending rows, so that one iterator serves all of them. The value is valid
// until the next call.
func (p *PartHasher) read(rows *pebble.Iterator, it *Item) ([]byte, error) {
	if it.Len <= inlineMax || it.patches != 0 {
		return p.h.v.Load(*it)
	}
	p.h.buf = appendRowKey(p.h.buf[:0], 'v', it.row)
	if rows.SeekGE(p.h.buf) && bytes.Equal(rows.Key(), p.h.buf) {
		return rows.ValueAndErr()
	}
	return nil, cmp.Or(rows.Error(), ErrCompacted)
}

// Sum returns the hash. It is complete once Step has returned true and Load has run after it.
func (p *PartHasher) Sum() uint64 { return p.h.sum }
