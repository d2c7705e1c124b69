package raftlog

import (
	"errors"
	"fmt"
	"time"

	"github.com/redoubt-db/redoubt/replica/aio"
)

// beginRecord begins a record. It may release writeMu for a while: see overgrowthFactor.
func (l *Log) beginRecord() error {
	for l.rotation.inProgress && l.active().endOffset >= overgrowthFactor*l.segmentBytes {
		l.rotationEnded.Wait()
	}
	l.recordBuilder.reset()
	return l.writeErr
}

// fail records that the log cannot be written any more.
func (l *Log) fail(err error) error {
	if l.writeErr == nil {
		l.writeErr = fmt.Errorf("raftlog: write %s: %w", l.dir, err)
	}
	return l.writeErr
}

// failure returns the error of fail, if any. It takes writeMu.
func (l *Log) failure() error {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	return l.writeErr
}

// commit writes the record if it is not empty, syncs it, and then applies it to memory.
func (l *Log) commit() error { return l.commitTo(0, false) }

// commitTo is commit. If firstIndex is not zero, the record holds the entries from that index on
// and may be synced in the background. mayDefer is the result of mayDeferSync.
func (l *Log) commitTo(firstIndex uint64, mayDefer bool) error {
	if l.recordBuilder.empty() {
		return nil
	}
	if err := l.backgroundSync.awaitSync(); err != nil {
		return l.fail(err)
	}
	size := recordSize(int64(len(l.recordBuilder.body())))
	s := l.active()
	var err error
	if l.deferSyncs {
		err = l.putDeferring(s, mayDefer)
	} else {
		err = l.put(s, firstIndex)
	}
	if err == nil {
		err = l.apply(s, s.endOffset, l.recordBuilder.body())
	}
	if err != nil {
		return l.fail(err)
	}
	if !l.deferSyncs {
		l.prepareNext(s, int(size))
	}
	l.recordBuilder.reset()
	return nil
}

// put writes the staged record and syncs it or, if firstIndex is not zero, may only start the sync.
func (l *Log) put(s *segment, firstIndex uint64) error {
	if next := l.rotation.successor; next != nil {
		if err := l.copyRecord(syncState{}); err != nil {
			return err
		}
		if err := next.syncFile(); err != nil {
			return err
		}
	}
	rec, err := l.recordBuilder.seal(s.salt, l.lastRecordSeq+1, s.endOffset, syncState{})
	if err == nil {
		err = s.preallocate(int64(len(rec)), l.segmentBytes, l.zeroBuf)
	}
	if err != nil {
		return err
	}
	startTime, before := time.Now(), l.backgroundSync.syncsBegun.Load()
	err = l.putNow(s, rec, firstIndex)
	if err == nil && l.backgroundSync.syncsBegun.Load() == before { // otherwise backgroundSync.finish does this
		l.syncTimes.observe(time.Since(startTime))
		err = l.extent.storeIfGrown(s.extentWith(len(rec)))
	}
	return err
}

func (l *Log) putNow(s *segment, rec []byte, firstIndex uint64) error {
	if s.fitsOneRequest(len(rec)) {
		if firstIndex > 0 {
			if started, err := l.backgroundSync.write(s, rec, firstIndex); started || err != nil {
				return err
			}
		}
		if l.directWriter != nil {
			return l.writeParked(s, rec)
		}
	}
	if err := s.write(rec, s.endOffset); err != nil {
		return err
	}
	if firstIndex > 0 && l.syncDelay == 0 {
		return l.backgroundSync.sync(s, len(rec), firstIndex)
	}
	return s.syncFile()
}

// writeParked writes and syncs a record while the goroutine is parked.
func (l *Log) writeParked(s *segment, rec []byte) error {
	s.directIOBuf.fill(rec)
	err := l.directWriter.WriteSync(s.writeFile, s.directIOBuf.aligned(), s.directIOBuf.fileOffset)
	if errors.Is(err, aio.ErrUnsupported) {
		return s.writeFilled()
	}
	return err
}

// PollWrite is aio.Parked.Poll for the record that is being written.
func (l *Log) PollWrite() {
	if l.directWriter != nil {
		l.directWriter.Poll()
	}
}
