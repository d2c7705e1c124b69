package raftlog

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// markerName is a file that exists only in logs that have deferred their syncs.
const markerName = "deferred-syncs"

const (
	markerFormat   = "lost-term %d\ncache %q\n"
	markerBytesMax = 4 << 10
)

// deferredSyncMarker is the content of that file.
type deferredSyncMarker struct {
	lostEntriesTerm uint64 // see Log.LostTerm
	pageCacheID     string // Options.PageCacheID of the last process that deferred syncs
}

// LostTerm returns the last term in which this log may have lost entries that it had reported as
// saved, or 0 if it never did. The saved term is higher.
func (l *Log) LostTerm() uint64 { return l.lostEntriesTerm }

// LostAtOpen reports whether it was this call of Open that found out.
func (l *Log) LostAtOpen() bool { return l.lostEntriesAtOpen }

// detectLostTail decides whether the log may have lost its end, and records that before the next
// segment hides the evidence. term is the highest term in the log.
//
// Unsynced records are safe as long as the kernel's cache that holds them exists, and the kernel
// has not failed to write them.
func (l *Log) detectLostTail(r *logRecovery, term uint64, cache string) error {
	old, valid, err := l.readMarker()
	if err != nil {
		return err
	}
	l.lostEntriesTerm = old.lostEntriesTerm
	if !valid || r.wasDeferringSyncs && (cache == "" || cache != old.pageCacheID || l.syncFile(r.newestSegment.path) != nil) {
		l.lostEntriesTerm, l.lostEntriesAtOpen = max(l.lostEntriesTerm, term), true
	}
	if next := (deferredSyncMarker{l.lostEntriesTerm, cache}); l.lostEntriesAtOpen || l.deferSyncs && next != old {
		return l.writeMarker(next)
	}
	return nil
}

// leaveLostTerm raises the saved term above the lost one. The leader of that term believes that
// this log has the lost entries, and would never send them again.
func (l *Log) leaveLostTerm() error {
	l.recordBuilder.reset()
	if state := l.contents.state; l.lostEntriesTerm > 0 && state.Term > 0 && state.Term <= l.lostEntriesTerm {
		l.stageState(raftmsg.HardState{Term: l.lostEntriesTerm + 1, Commit: state.Commit})
	}
	return l.commit()
}

// readMarker returns the zero marker if there is none. valid is false if the file is damaged.
func (l *Log) readMarker() (m deferredSyncMarker, valid bool, err error) {
	text, err := l.readSmallFile(markerName)
	if errors.Is(err, os.ErrNotExist) {
		return m, true, nil
	}
	if err != nil {
		return m, false, err
	}
	m, valid = parseMarker(text)
	return m, valid, nil
}

func (l *Log) readSmallFile(name string) (string, error) {
	f, err := l.fs.Open(filepath.Join(l.dir, name))
	if err != nil {
		return "", err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return "", err
	}
	text := make([]byte, min(info.Size(), markerBytesMax))
	if err := readFull(f, text, 0); err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
		return "", err
	}
	return string(text), nil
}

func (m deferredSyncMarker) encode() string {
	return fmt.Sprintf(markerFormat, m.lostEntriesTerm, m.pageCacheID)
}

func parseMarker(text string) (m deferredSyncMarker, valid bool) {
	if _, err := fmt.Sscanf(text, markerFormat, &m.lostEntriesTerm, &m.pageCacheID); err != nil || m.lostEntriesTerm == math.MaxUint64 {
		return deferredSyncMarker{}, false
	}
	return m, true
}

func (l *Log) writeMarker(m deferredSyncMarker) error { return l.replaceFile(markerName, m.encode()) }

func (l *Log) replaceFile(name, text string) error {
	path := filepath.Join(l.dir, name)
	f, err := l.fs.Create(path + newSuffix)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt([]byte(text), 0); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = l.fs.Rename(path+newSuffix, path)
	}
	if err != nil {
		return err
	}
	return l.syncDir()
}

// invalidateMarker makes the next startup distrust the kernel's cache. It leaves an empty file,
// which counts as damaged. If even that fails, the file system has to be mounted again, which
// changes the cache's id.
func (l *Log) invalidateMarker() {
	if f, err := l.fs.Create(filepath.Join(l.dir, markerName)); err == nil {
		_ = f.Close()
	}
}

func (l *Log) syncFile(path string) error {
	f, err := l.fs.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
