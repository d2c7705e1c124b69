package raftlog

import (
	"errors"
	"fmt"
	"time"

	"github.com/redoubt-db/redoubt/replica/aio"
)

// start begins a record.
func (l *Log) start() error {
	l.out.reset()
	return l.failed
}

// fail notes that the log cannot be written any more.
func (l *Log) fail(err error) error {
	if l.failed == nil {
		l.failed = fmt.Errorf("raftlog: write %s: %w", l.dir, err)
	}
	return l.failed
}

// commit writes the record if it is not empty, syncs it, and then applies it to memory.
func (l *Log) commit() error { return l.commitTo(0) }

// commitTo is commit. If ahead is not zero, the record holds the entries from ahead on and may be synced beside apply.
func (l *Log) commitTo(ahead uint64) error {
	if l.out.empty() {
		return nil
	}
	if err := l.beside.awaitSync(); err != nil {
		return l.fail(err)
	}
	size := total(int64(len(l.out.body())))
	if s := l.active(); s.end > s.begun && (s.end+size > l.segmentBytes || s.end+size > s.zeroed && l.spare.exists()) {
		if err := l.rotate(); err != nil {
			return l.fail(err)
		}
	}
	s := l.active()
	rec, err := l.out.seal(s.salt, l.seq+1, s.end)
	if err == nil {
		err = s.prepare(size, l.segmentBytes, l.zeros)
	}
	if err == nil {
		err = l.put(s, rec, ahead)
	}
	if err == nil {
		err = l.apply(s, s.end, l.out.body())
	}
	if err != nil {
		return l.fail(err)
	}
	l.prepareNext(s, len(rec))
	l.out.reset()
	return nil
}

// put writes a record and syncs it or, if ahead is not zero, starts to.
func (l *Log) put(s *segment, rec []byte, ahead uint64) error {
	began, before := time.Now(), l.beside.begun.Load()
	err := l.putNow(s, rec, ahead)
	if err == nil && l.beside.begun.Load() == before { // else beside.finish counts it
		l.syncs.note(time.Since(began))
	}
	return err
}

func (l *Log) putNow(s *segment, rec []byte, ahead uint64) error {
	if s.atOnce(len(rec)) {
		if ahead > 0 {
			if under, err := l.beside.write(s, rec, ahead); under || err != nil {
				return err
			}
		}
		if l.writer != nil && len(rec) >= writerLeast {
			return l.writeParked(s, rec)
		}
	}
	if err := s.write(rec, s.end); err != nil {
		return err
	}
	if ahead > 0 {
		return l.beside.sync(s, ahead)
	}
	return s.sync()
}

// writeParked writes and syncs a record while the goroutine is parked.
func (l *Log) writeParked(s *segment, rec []byte) error {
	s.blocks.fill(rec)
	err := l.writer.WriteSync(s.out, s.blocks.whole(), s.blocks.at)
	if errors.Is(err, aio.ErrNone) {
		return s.writeFilled()
	}
	return err
}
