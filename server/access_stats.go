package server

import (
	"bufio"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/sm"
)

// This file keeps the access statistics of keys across a restart or a snapshot, so that eviction
// still knows the hot keys. They are only hints: a lost or damaged file changes which keys are
// evicted, and nothing else. So the file is not synced and has no checksum.

const (
	accessStatsFile  = "access-stats"
	accessStatsMagic = "redoubt access\x01" // ends with the version of the format

	// The file is written at shutdown, and at intervals in case of a crash. A larger file has a
	// longer interval, which limits the average disk traffic.
	accessStatsIntervalMin    = time.Minute
	accessStatsBytesPerSecond = 32 << 10

	// accessStatsSaveMax keeps a shutdown short. The keys that are not reached in this time lose
	// their statistics.
	accessStatsSaveMax = closeTimeout / 2

	accessStatsBufferBytes = 256 << 10
)

// accessStatsStore saves and loads the statistics of one state machine.
type accessStatsStore struct {
	conf    *conf.Set
	log     *slog.Logger
	clock   *members.LogClock
	machine *sm.Machine

	mu sync.Mutex // held while the file is written, and while a snapshot replaces the keys
}

// path returns false if the policy needs no statistics, or no key outlives the process.
func (s *accessStatsStore) path() (string, bool) {
	isNeeded := keyspace.ParsePolicy(s.conf.String("maxmemory-policy")).CountsReads() && !s.machine.IsInMemory()
	return filepath.Join(s.conf.String("dir"), accessStatsFile), isNeeded
}

// keepSaved saves the statistics at intervals, and once more when stop is closed.
func (s *accessStatsStore) keepSaved(stop <-chan struct{}) {
	for size, stopped := 0, false; !stopped; {
		select {
		case <-time.After(max(accessStatsIntervalMin, time.Duration(size/accessStatsBytesPerSecond)*time.Second)):
		case <-stop:
			stopped = true
		}
		if s.mu.TryLock() { // otherwise they were just saved, and a snapshot is being loaded
			size = s.save()
			s.mu.Unlock()
		}
	}
}

// preserve calls a function that replaces the store.
func (s *accessStatsStore) preserve(startingUp bool, replaceStore func() error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !startingUp { // otherwise the file may not have been loaded yet
		s.save()
	}
	defer s.load()
	return replaceStore()
}

// save returns the size of the records. The caller holds mu.
func (s *accessStatsStore) save() (size int) {
	path, needed := s.path()
	if !needed {
		_ = os.Remove(path) // it exists only after a change of the policy
		return 0
	}
	f, err := os.OpenFile(path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err == nil {
		size, err = s.write(f)
		if err = errors.Join(err, f.Close()); err == nil {
			err = os.Rename(f.Name(), path)
		} else {
			err = errors.Join(err, os.Remove(f.Name()))
		}
	}
	if err != nil {
		s.log.Warn("could not save the access statistics of keys; after a restart, eviction will be less accurate", "err", err)
	}
	return size
}

func (s *accessStatsStore) write(f *os.File) (size int, err error) {
	out, began := bufio.NewWriterSize(f, accessStatsBufferBytes), time.Now()
	records, cursor := []byte(accessStatsMagic), mvcc.KeyHandle(0)
	for {
		open := s.machine.RLock()
		if open {
			records, cursor = s.machine.Space().AppendAccessRecords(records, cursor, s.clock.Estimate())
		}
		if s.machine.RUnlock(); !open {
			return 0, errors.New("the store is not open")
		}
		if _, err := out.Write(records); err != nil {
			return 0, err
		}
		size, records = size+len(records), records[:0]
		if cursor == 0 || time.Since(began) > accessStatsSaveMax {
			return size, out.Flush()
		}
	}
}

// load merges as much of the file as can be read into the statistics of the keys.
func (s *accessStatsStore) load() {
	path, _ := s.path()
	f, err := os.Open(path)
	if err != nil {
		return
	}
	defer f.Close()
	in, records := bufio.NewReaderSize(f, accessStatsBufferBytes), make([]byte, keyspace.AccessBatchBytes)
	n, err := io.ReadFull(in, records[:len(accessStatsMagic)])
	if string(records[:n]) != accessStatsMagic {
		return
	}
	for err == nil {
		n, err = io.ReadFull(in, records)
		if s.machine.RLock() {
			s.machine.Space().MergeAccessRecords(records[:n], max(s.clock.Estimate(), s.machine.LogTime()))
		}
		s.machine.RUnlock()
	}
}
