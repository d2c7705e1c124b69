package mvcc

import (
	"encoding/binary"
	"fmt"
	"math/bits"

	"github.com/cespare/xxhash/v2"

	"github.com/redoubt-db/redoubt/mvcc/internal/ranked"
)

// Hasher computes the hash of everything in a view, in bounded steps: the live keys of every
// database with all fields of their versions, including values on disk. The hash is a sum over
// keys, so it does not depend on the order of keys, the progress of compaction, or how the log was
// split into batches.
type Hasher struct {
	v         View
	databases []DatabaseBinding
	from      []byte // the key at which to continue in databases[0]
	buf       []byte
	sum       uint64
}

// Hasher begins the content hash of the view at main. It needs RLock.
func (s *Store) Hasher(main uint64) (*Hasher, error) {
	v, err := s.At(main)
	if err != nil {
		return nil, err
	}
	return &Hasher{v: v, databases: v.Databases()}, nil
}

// Step adds about n more keys and reports whether those were the last. It needs RLock, and reads
// cold values from disk. It returns ErrCompacted if compaction passed the view.
func (h *Hasher) Step(n int) (done bool, err error) {
	if err := h.v.Err(); err != nil {
		return false, err
	}
	for n > 0 && len(h.databases) > 0 {
		more := false
		base := h.databases[0]
		sp := h.v.space(base.Keyspace)
		if sp != nil {
			sp.tree.ascend(h.from, func(ref uint32) bool {
				if n == 0 {
					h.from = append(h.from[:0], h.v.s.key(h.v.s.cell(ref))...)
					more = true
					return false
				}
				n--
				if it, ok := h.v.see(ref); ok {
					err = h.add(base.Database, it)
				}
				return err == nil
			})
		}
		if err != nil {
			return false, err
		}
		if !more {
			h.databases, h.from = h.databases[1:], h.from[:0]
		}
	}
	return len(h.databases) == 0, nil
}

func (h *Hasher) add(db uint32, it Item) error {
	content, err := h.content(it)
	if err != nil {
		return fmt.Errorf("content of key %q at %v: %w", it.Key, it.Mod, err)
	}
	h.mix(db, it, content)
	return nil
}

// mix adds an item, given the hash of its value or elements.
func (h *Hasher) mix(db uint32, it Item, content uint64) {
	b := binary.BigEndian.AppendUint32(h.buf[:0], db)
	for _, n := range [...]uint64{
		it.Create.Main, uint64(it.Create.Sub), it.Mod.Main, uint64(it.Mod.Sub), it.Version,
		uint64(it.Deadline), it.Lease, uint64(it.Type), uint64(it.Hint), uint64(len(it.Key)), content,
	} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	h.buf = append(b, it.Key...)
	h.sum += xxhash.Sum64(h.buf)
}

// content returns the hash of the item's value, or the sum of the hashes of its elements.
func (h *Hasher) content(it Item) (sum uint64, err error) {
	if it.coll == 0 {
		value, err := h.v.Load(it)
		return xxhash.Sum64(value), err
	}
	return h.elements(h.v.Collection(it), it.Type)
}

// elements returns the sum of the hashes of a collection's elements.
func (h *Hasher) elements(c Collection, typ Type) (sum uint64, err error) {
	if sum, err = h.tree(&c, c.Tree, layout(typ) == ranked.Positional); err == nil && typ.HasMeta() {
		var meta uint64
		meta, err = h.tree(&c, c.Meta, true)
		sum += bits.RotateLeft64(meta, 1) // so that an entry and an equal metadata element hash differently
	}
	return sum, err
}

func (h *Hasher) tree(c *Collection, t Tree, positional bool) (sum uint64, err error) {
	t.Ascend(0, func(e *Element) bool {
		var value []byte
		if value, err = c.Load(e); err != nil {
			return false
		}
		major := e.Major
		if !positional {
			major = 0 // Major is a hash that depends on this store's seed
		}
		b := h.buf[:0]
		for _, n := range [...]uint64{major, e.Main, uint64(e.Sub), uint64(e.Deadline), uint64(len(e.Name))} {
			b = binary.BigEndian.AppendUint64(b, n)
		}
		h.buf = append(append(b, e.Name...), value...)
		sum += xxhash.Sum64(h.buf)
		return true
	})
	return sum, err
}

// Sum returns the hash. It is complete once Step has returned true.
func (h *Hasher) Sum() uint64 { return h.sum }
