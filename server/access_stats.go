package server

import (
	"bufio"
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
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

// accessStatsPath returns false if the policy needs no statistics.
func (srv *Server) accessStatsPath() (string, bool) {
	return filepath.Join(srv.conf.String("dir"), accessStatsFile), keyspace.ParsePolicy(srv.conf.String("maxmemory-policy")).CountsReads()
}

// keepAccessStatsSaved saves the statistics at intervals, and once more when maintenance stops.
func (ma *maintenance) keepAccessStatsSaved() {
	for size, stopped := 0, false; !stopped; {
		select {
		case <-time.After(max(accessStatsIntervalMin, time.Duration(size/accessStatsBytesPerSecond)*time.Second)):
		case <-ma.stopping:
			stopped = true
		}
		if ma.srv.accessStatsMu.TryLock() { // otherwise they were just saved, and a snapshot is being loaded
			size = ma.srv.saveAccessStats()
			ma.srv.accessStatsMu.Unlock()
		}
	}
}

// preservingAccessStats calls a function that replaces the store.
func (srv *Server) preservingAccessStats(replaceStore func() error) error {
	srv.accessStatsMu.Lock()
	defer srv.accessStatsMu.Unlock()
	if !srv.startingUp.Load() { // otherwise the file may not have been loaded yet
		srv.saveAccessStats()
	}
	defer srv.loadAccessStats()
	return replaceStore()
}

// saveAccessStats returns the size of the records. The caller holds accessStatsMu.
func (srv *Server) saveAccessStats() (size int) {
	path, needed := srv.accessStatsPath()
	if !needed {
		_ = os.Remove(path) // it exists only after a change of the policy
		return 0
	}
	f, err := os.OpenFile(path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err == nil {
		size, err = srv.writeAccessStats(f)
		if err = errors.Join(err, f.Close()); err == nil {
			err = os.Rename(f.Name(), path)
		} else {
			err = errors.Join(err, os.Remove(f.Name()))
		}
	}
	if err != nil {
		srv.log.Warn("could not save the access statistics of keys; after a restart, eviction will be less accurate", "err", err)
	}
	return size
}

func (srv *Server) writeAccessStats(f *os.File) (size int, err error) {
	out, began := bufio.NewWriterSize(f, accessStatsBufferBytes), time.Now()
	records, cursor := []byte(accessStatsMagic), mvcc.KeyHandle(0)
	for {
		open := srv.machine.RLock()
		if open {
			records, cursor = srv.machine.Space().AppendAccessRecords(records, cursor, srv.clock.Estimate())
		}
		if srv.machine.RUnlock(); !open {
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

// loadAccessStats merges as much of the file as can be read into the statistics of the keys.
func (srv *Server) loadAccessStats() {
	path, _ := srv.accessStatsPath()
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
		if srv.machine.RLock() {
			srv.machine.Space().MergeAccessRecords(records[:n], max(srv.clock.Estimate(), srv.machine.LogTime()))
		}
		srv.machine.RUnlock()
	}
}
