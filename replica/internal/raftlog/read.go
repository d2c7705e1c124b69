package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// Summary is what a log holds, without the data of its entries.
type Summary struct {
	IsBootstrapped bool
	State          raftmsg.HardState
	Snapshot       raftmsg.Snapshot // the newest
	// The log has the entries from FirstIndex to LastIndex, and none if LastIndex is lower.
	FirstIndex, LastIndex uint64
	Terms                 raftmsg.Terms
	ChangeIndexes         []uint64 // of the membership changes among the entries, ascending
}

// Summary returns what the log holds now.
func (l *Log) Summary() Summary {
	l.mu.RLock()
	defer l.mu.RUnlock()
	c := &l.contents
	return Summary{
		IsBootstrapped: c.encodedBootstrap != nil, State: c.state, Snapshot: c.snapshot, FirstIndex: c.firstIndex, LastIndex: c.lastIndex,
		Terms: slices.Clone(c.terms), ChangeIndexes: slices.Clone(c.changeIndexes),
	}
}

// Limits of reading.
const (
	planMax = 256     // entries looked up at once
	readMin = 4 << 10 // bytes read at least, if there are as many
	readMax = 1 << 20 // and at most, unless an entry is longer
)

// readPlan holds the offsets of some entries in one segment, and the bytes read.
type readPlan struct {
	segment          *segment
	entryOffsets     []uint32
	recordsEndOffset int64 // of the segment's records
	buf              []byte
	bufFileOffset    int64 // offset of buf
}

// Entries returns the entries in [low, high), as far as the log has them. It stops before the entry
// with which their size on disk would exceed bytesMax, unless that is the first one.
func (l *Log) Entries(low, high, bytesMax uint64) (entries []raftmsg.Entry, err error) {
	if l.backlog != nil {
		return l.entriesInMemory(low, high, bytesMax), nil
	}
	if err := l.backgroundSync.awaitSync(); err != nil { // an entry that is being written may not be in the file yet
		return nil, err
	}
	l.filesMu.RLock()
	defer l.filesMu.RUnlock()
	p := l.readPlanPool.Get().(*readPlan)
	defer l.putBack(p)
	for size := uint64(0); low < high && l.locate(p, low, high); {
		for _, offset := range p.entryOffsets {
			payload, err := l.item(p, int64(offset), int64(min(bytesMax-min(size, bytesMax), readMax)))
			if err != nil {
				return nil, err
			}
			h, body, ok := splitEntry(payload)
			if !ok || h.index != low {
				return nil, p.damagedAt(int64(offset))
			}
			if size += uint64(len(payload)); size > bytesMax && len(entries) > 0 {
				return entries, nil
			}
			entries = append(entries, raftmsg.Entry{Term: h.term, Index: low, Data: raftmsg.EntryData(h.kind, h.key, h.client, body)})
			low++
		}
	}
	return entries, nil
}

// locate plans the read of the entries from low on that lie in one segment. It is false if there is
// none.
func (l *Log) locate(p *readPlan, low, high uint64) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	s := l.contents.spanOf(low)
	if s == nil {
		return false
	}
	from := low - s.firstIndex
	to := min(high-s.firstIndex, uint64(len(s.entryOffsets)), from+planMax)
	p.segment = s.segment
	p.recordsEndOffset = s.segment.endOffset
	p.entryOffsets = append(p.entryOffsets[:0], s.entryOffsets[from:to]...)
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
				if !it.checksumOK() || it.kind != kindEntry {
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
			if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, fs.ErrNotExist) {
				err = fmt.Errorf("%w: %w", ErrDamaged, err)
			}
			return nil, fmt.Errorf("raftlog: read %s: %w", p.segment.path, err)
		}
	}
	return nil, p.damagedAt(offset)
}

func (p *readPlan) damagedAt(offset int64) error {
	return fmt.Errorf("%w: %s holds other bytes at offset %d than were written", ErrDamaged, p.segment.path, offset)
}
