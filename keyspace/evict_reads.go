package keyspace

import (
	"encoding/binary"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/mvcc"
)

// A member evicts keys for its own writes, but other members may be answering the reads. So each
// member keeps a sample of the keys that its clients read, and sends it to the others outside the
// log. A key enters the sample about once per second at most. On the wire it is
//
//	keyspace(4) hash of the name(5) LFU counter(1)     big endian

const (
	// readSampleMax is how many keys the sample holds between two calls of TakeReads.
	readSampleMax = 2048

	keyIDBytes       = 9 // of the keyspace and the hash
	sampledReadBytes = keyIDBytes + 1
	readsPerLock     = 256 // keys handled per acquisition of the store's lock
)

// readKeySample is a uniform sample of the keys added to it (reservoir sampling). It takes no lock,
// so a key that is added during TakeReads may be lost.
type readKeySample struct {
	keysOffered atomic.Uint64
	keyHandles  [readSampleMax]atomic.Uint32
}

func (s *readKeySample) add(ref mvcc.KeyHandle, seed uint64) {
	at := s.keysOffered.Add(1) - 1
	if at >= readSampleMax {
		r := rng{seed ^ at}
		at = r.next() % (at + 1)
	}
	if at < readSampleMax {
		s.keyHandles[at].Store(uint32(ref))
	}
}

// TakeReads empties the sample of reads and returns it encoded. now is this node's estimate of log
// time. It needs the store's read lock, which it releases at intervals.
func (s *Space) TakeReads(now int64) (reads []byte) {
	if s.AccessTracking == nil {
		return nil
	}
	sample, decay := &s.AccessTracking.sampledReads, s.AccessTracking.load().LFUDecayMinutes
	for i := range min(sample.keysOffered.Swap(0), readSampleMax) {
		s.yieldAfter(int(i))
		ref := mvcc.KeyHandle(sample.keyHandles[i].Load())
		if ks, hash, ok := s.Store.NameHash(ref); ok {
			reads = append(appendKeyID(reads, ks, hash), s.accessInfoOf(ref, now).frequency(now, decay))
		}
	}
	return reads
}

// ApplyReads counts the result of another member's TakeReads as accesses at now. It ignores keys
// that this node does not have. It needs the store's read lock, which it releases at intervals.
func (s *Space) ApplyReads(reads []byte, now int64) {
	decay := s.AccessTracking.load().LFUDecayMinutes
	for i := 0; len(reads) >= sampledReadBytes; i, reads = i+1, reads[sampledReadBytes:] {
		s.yieldAfter(i)
		s.eachWithKeyID(reads, func(ref mvcc.KeyHandle) {
			s.storeAccessInfo(ref, keyAccessInfo{now, max(reads[keyIDBytes], s.accessInfoOf(ref, now).frequency(now, decay))})
		})
	}
}

func appendKeyID(dst []byte, ks mvcc.KeyspaceID, hash uint64) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(ks))
	return binary.BigEndian.AppendUint32(append(dst, byte(hash>>32)), uint32(hash))
}

// eachWithKeyID calls fn with the live keys that match a result of appendKeyID.
func (s *Space) eachWithKeyID(id []byte, fn func(mvcc.KeyHandle)) {
	ks, hash := decodeKeyID(id)
	s.Store.EachWithHash(ks, hash, fn)
}

func decodeKeyID(id []byte) (ks mvcc.KeyspaceID, hash uint64) {
	return mvcc.KeyspaceID(binary.BigEndian.Uint32(id)), uint64(id[4])<<32 | uint64(binary.BigEndian.Uint32(id[5:]))
}

func (s *Space) yieldAfter(keys int) {
	if keys > 0 && keys%readsPerLock == 0 {
		s.Store.RUnlock()
		s.Store.RLock()
	}
}
