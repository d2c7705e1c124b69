package mvcc

import (
	"encoding/binary"
	"fmt"
	"math/bits"

	"github.com/cespare/xxhash/v2"

	"github.com/redoubt-db/redoubt/mvcc/internal/ranked"
)

// ContentHasher computes the hash of everything in a view, in bounded steps: the live keys of every
// database with all fields of their versions, including values on disk. The hash is a sum over
// keys, so it does not depend on the order of keys, the progress of compaction, or how the log was
// split into batches.
type ContentHasher struct {
	view         View
	remainingDBs []DatabaseBinding
	resumeKey    []byte // the key at which to continue in remainingDBs[0]
	buf          []byte
	hashSum      uint64
}

// Hasher begins the content hash of the view at main. It needs RLock.
func (s *Store) Hasher(main uint64) (*ContentHasher, error) {
	view, err := s.At(main)
	if err != nil {
		return nil, err
	}
	return &ContentHasher{view: view, remainingDBs: view.Databases()}, nil
}

// Step adds about n more keys and reports whether those were the last. It needs RLock, and reads
// cold values from disk. It returns ErrCompacted if compaction passed the view.
func (h *ContentHasher) Step(n int) (done bool, err error) {
	if err := h.view.Err(); err != nil {
		return false, err
	}
	for n > 0 && len(h.remainingDBs) > 0 {
		more := false
		base := h.remainingDBs[0]
		sp := h.view.space(base.Keyspace)
		if sp != nil {
			sp.orderedKeys.ascend(h.resumeKey, func(ref uint32) bool {
				if n == 0 {
					h.resumeKey = append(h.resumeKey[:0], h.view.store.key(h.view.store.cell(ref))...)
					more = true
					return false
				}
				n--
				if it, ok := h.view.see(ref); ok {
					err = h.add(base.Database, it)
				}
				return err == nil
			})
		}
		if err != nil {
			return false, err
		}
		if !more {
			h.remainingDBs, h.resumeKey = h.remainingDBs[1:], h.resumeKey[:0]
		}
	}
	return len(h.remainingDBs) == 0, nil
}

func (h *ContentHasher) add(db uint32, it Item) error {
	content, err := h.content(it)
	if err != nil {
		return fmt.Errorf("content of key %q at %v: %w", it.Key, it.ModRev, err)
	}
	h.mix(db, it, content)
	return nil
}

// mix adds an item, given the hash of its value or elements.
func (h *ContentHasher) mix(db uint32, it Item, content uint64) {
	b := binary.BigEndian.AppendUint32(h.buf[:0], db)
	for _, n := range [...]uint64{
		it.CreateRev.Main, uint64(it.CreateRev.Sub), it.ModRev.Main, uint64(it.ModRev.Sub), it.Version,
		uint64(it.DeadlineMillis), it.LeaseID, uint64(it.Type), uint64(it.EncodingHint), uint64(len(it.Key)), content,
	} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	h.buf = append(b, it.Key...)
	h.hashSum += xxhash.Sum64(h.buf)
}

// content returns the hash of the item's value, or the sum of the hashes of its elements.
func (h *ContentHasher) content(it Item) (sum uint64, err error) {
	if it.collectionHandle == 0 {
		value, err := h.view.Load(it)
		return xxhash.Sum64(value), err
	}
	return h.elements(h.view.Collection(it), it.Type)
}

// elements returns the sum of the hashes of a collection's elements.
func (h *ContentHasher) elements(c Collection, typ Type) (sum uint64, err error) {
	if sum, err = h.tree(&c, c.ElementTree, layout(typ) == ranked.Positional); err == nil && typ.HasMeta() {
		var meta uint64
		meta, err = h.tree(&c, c.StreamMeta, true)
		sum += bits.RotateLeft64(meta, 1) // so that an entry and an equal metadata element hash differently
	}
	return sum, err
}

func (h *ContentHasher) tree(c *Collection, t ElementTree, positional bool) (sum uint64, err error) {
	t.Ascend(0, func(e *Element) bool {
		var value []byte
		if value, err = c.Load(e); err != nil {
			return false
		}
		major := e.OrderKey
		if !positional {
			major = 0 // OrderKey is a hash that depends on this store's seed
		}
		b := h.buf[:0]
		for _, n := range [...]uint64{major, e.RevMain, uint64(e.RevSub), uint64(e.DeadlineMillis), uint64(len(e.Name))} {
			b = binary.BigEndian.AppendUint64(b, n)
		}
		h.buf = append(append(b, e.Name...), value...)
		sum += xxhash.Sum64(h.buf)
		return true
	})
	return sum, err
}

// Sum returns the hash. It is complete once Step has returned true.
func (h *ContentHasher) Sum() uint64 { return h.hashSum }
