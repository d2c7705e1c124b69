package raftlog

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/lni/dragonboat/v4/raftio"
	pb "github.com/lni/dragonboat/v4/raftpb"
)

// ListNodeInfo lists the replicas that were bootstrapped here.
func (l *Log) ListNodeInfo() ([]raftio.NodeInfo, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	var all []raftio.NodeInfo
	for id, g := range l.logsByReplica {
		if g.encodedBootstrap != nil {
			all = append(all, id)
		}
	}
	slices.SortFunc(all, func(a, b raftio.NodeInfo) int {
		return cmp.Or(cmp.Compare(a.ShardID, b.ShardID), cmp.Compare(a.ReplicaID, b.ReplicaID))
	})
	return all, nil
}

// GetBootstrapInfo returns what was saved by SaveBootstrapInfo, or raftio.ErrNoBootstrapInfo.
func (l *Log) GetBootstrapInfo(shard, replica uint64) (b pb.Bootstrap, err error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	g := l.logsByReplica[raftio.GetNodeInfo(shard, replica)]
	if g == nil || g.encodedBootstrap == nil {
		return b, raftio.ErrNoBootstrapInfo
	}
	return b, b.Unmarshal(g.encodedBootstrap)
}

// GetSnapshot returns the newest snapshot, an empty one if there is none.
func (l *Log) GetSnapshot(shard, replica uint64) (ss pb.Snapshot, err error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	g := l.logsByReplica[raftio.GetNodeInfo(shard, replica)]
	if g == nil || g.encodedSnapshot == nil {
		return ss, nil
	}
	return ss, ss.Unmarshal(g.encodedSnapshot)
}

// ReadRaftState returns the state, and the range of the entries from the newest snapshot's index
// on.
func (l *Log) ReadRaftState(shard, replica, snapshot uint64) (raftio.RaftState, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	g := l.logsByReplica[raftio.GetNodeInfo(shard, replica)]
	if g == nil || pb.IsEmptyState(g.newest()) {
		return raftio.RaftState{}, raftio.ErrNoSavedLog
	}
	rs := raftio.RaftState{State: g.newest(), FirstIndex: snapshot}
	if g.lastIndex == 0 || g.lastIndex == snapshot {
		return rs, nil
	}
	rs.FirstIndex = max(snapshot, g.firstIndex)
	if g.lastIndex < snapshot || rs.FirstIndex > snapshot+1 {
		return raftio.RaftState{}, fmt.Errorf("%w: there is a snapshot of index %d, and entries from %d to %d; "+
			"restore the data directory from a copy", ErrDamaged, snapshot, g.firstIndex, g.lastIndex)
	}
	if g.firstIndex <= g.lastIndex {
		rs.EntryCount = g.lastIndex - rs.FirstIndex + 1
	}
	return rs, nil
}

// Limits of reading.
const (
	planMax = 256     // entries looked up at once
	readMin = 4 << 10 // bytes read at least, if there are as many
	readMax = 1 << 20 // and at most, unless an entry is longer

	// entriesMax bounds the bytes of entries returned at once, although dragonboat asks for 64 MiB.
	// A leader resends the missing entries for each heartbeat response, until the member has
	// received some. A member that was paused answers hundreds of heartbeats at once. A leader that
	// read 64 MiB for each of them would lose its leadership.
	entriesMax = 1 << 20
)

// readPlan holds the offsets of some entries in one segment, and the bytes read.
type readPlan struct {
	segment          *segment
	entryOffsets     []uint32
	recordsEndOffset int64 // of the segment's records
	buf              []byte
	bufFileOffset    int64 // offset of buf
}

// IterateEntries appends the entries in [low, high) to ents, and adds their sizes to size. It stops
// after the entry with which size exceeds maxSize or entriesMax. In the second case it reports a
// size above maxSize, so that the caller knows that there are more. If maxSize is math.MaxUint64,
// all entries are returned.
func (l *Log) IterateEntries(
	ents []pb.Entry, size, shard, replica, low, high, maxSize uint64,
) ([]pb.Entry, uint64, error) {
	limit := maxSize
	if maxSize < math.MaxUint64 {
		limit = min(maxSize, entriesMax)
	}
	if err := l.backgroundSync.awaitSync(); err != nil { // an entry that is being written may not be in the file yet
		return nil, 0, err
	}
	l.filesMu.RLock()
	defer l.filesMu.RUnlock()
	p := l.readPlanPool.Get().(*readPlan)
	defer l.putBack(p)
	for id := raftio.GetNodeInfo(shard, replica); low < high && l.locate(p, id, low, high); {
		for _, offset := range p.entryOffsets {
			payload, err := l.item(p, int64(offset), int64(min(limit-min(size, limit), readMax)))
			if err != nil {
				return nil, 0, err
			}
			e, ok := decodeEntry(payload)
			if !ok || e.Index != low {
				return nil, 0, p.damagedAt(int64(offset))
			}
			ents, size, low = append(ents, e), size+uint64(e.SizeUpperLimit()), low+1
			if size > limit {
				return ents, max(size, maxSize+1), nil
			}
		}
	}
	return ents, size, nil
}

// locate plans the read of the entries from low on that lie in one segment. It is false if there is
// none.
func (l *Log) locate(p *readPlan, id raftio.NodeInfo, low, high uint64) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	g := l.logsByReplica[id]
	if g == nil || low < g.firstIndex || low > g.lastIndex {
		return false
	}
	i, found := slices.BinarySearchFunc(g.entrySpans, low, func(s entrySpan, low uint64) int { return cmp.Compare(s.firstIndex, low) })
	if !found {
		i--
	}
	if i < 0 {
		return false
	}
	s := g.entrySpans[i]
	from := low - s.firstIndex
	to := min(high-s.firstIndex, uint64(len(s.entryOffsets)), from+planMax)
	p.segment, p.recordsEndOffset, p.entryOffsets = s.segment, s.segment.endOffset, append(p.entryOffsets[:0], s.entryOffsets[from:to]...)
	p.buf, p.bufFileOffset = p.buf[:0], 0
	return true
}

// putBack keeps a plan for the next read, without an unusually large buffer.
func (l *Log) putBack(p *readPlan) {
	if cap(p.buf) > 2*readMax {
		p.buf = nil
	}
	p.segment = nil
	l.readPlanPool.Put(p)
}

// item returns the payload of the entry at an offset, which is valid until the next call. It reads
// at least want bytes, or as many as the entry has.
func (l *Log) item(p *readPlan, offset, want int64) ([]byte, error) {
	want = max(want, readMin)
	for range 3 { // the first read may not reach the entry, and the second not its end
		if skip := offset - p.bufFileOffset; skip >= 0 && skip+itemHeaderLen <= int64(len(p.buf)) {
			b := p.buf[skip:]
			if it, _, whole := nextItem(b); whole {
				if !it.checksumOK || it.kind != kindEntry {
					break
				}
				return it.payload, nil
			}
			want = max(want, itemHeaderLen+int64(binary.LittleEndian.Uint32(b)))
		}
		n := min(want, p.recordsEndOffset-offset)
		p.buf, p.bufFileOffset = slices.Grow(p.buf[:0], int(n))[:n], offset
		f, err := p.segment.reader(l.fs)
		if err == nil {
			err = readFull(f, p.buf, offset)
		}
		if err != nil {
			p.buf = p.buf[:0]
			return nil, fmt.Errorf("raftlog: read %s: %w", p.segment.path, err)
		}
	}
	return nil, p.damagedAt(offset)
}

func (p *readPlan) damagedAt(offset int64) error {
	return fmt.Errorf("%w: %s holds other bytes at offset %d than were written", ErrDamaged, p.segment.path, offset)
}
