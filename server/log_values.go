package server

import (
	"time"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/server/internal/diskspace"
)

// This file decides for how long a cache leaves long strings in the Raft log: see "Values in the
// log" in docs/design/storage.md.

// logFileBytesMin is two segments of the log.
const logFileBytesMin = 32 << 20

// logEntryOverheadBytes covers the headers and the padding of a record with one entry.
const logEntryOverheadBytes = 176

// logFileBytesMax returns how much of the log a cache may keep for its values. availableBytes is
// the free disk space together with what it keeps now.
//
// A value that is not used again leaves a full cache and its history after about 1.25 times
// maxmemory was written. The files take at most half of the spare disk space, and never count
// toward a quota.
func logFileBytesMax(view *conf.View, availableBytes int64) int64 {
	limits := commit.LimitsOf(view)
	spare := availableBytes - diskspace.LowFactor*view.Bytes("free-space-reserve")
	if limits.ExceedsMemory() || view.Bytes("quota-bytes") > 0 || spare/2 < logFileBytesMin {
		return 0
	}
	return min(max(min(limits.DataBytesMax, spare)/2*3, logFileBytesMin), spare/2)
}

// limitLogFiles passes the current limit to the state machine.
func (srv *Server) limitLogFiles() {
	var limit int64
	if srv.writer.Evicts() {
		free, _ := diskspace.Free(srv.conf.String("dir")) // 0 after an error
		limit = logFileBytesMax(srv.conf.View(), free+srv.machine.LogFileBytes())
	}
	srv.machine.SetLogFileBytesMax(limit)
}

// pauseMove spreads the move of a segment full of popular pages, which all members do at once.
func pauseMove() { time.Sleep(3 * time.Millisecond) }

// moveLogValues is a task of maintenance. It returns when no segment is due.
func (ma *maintenance) moveLogValues() {
	for moved := true; moved; {
		select {
		case <-ma.stopping:
			return
		default:
		}
		// A move needs space at first, since the log may still have the segment too.
		if ma.srv.limitLogFiles(); ma.srv.writer.GrowthGuard.DiskSpaceLow.Load() {
			return
		}
		var err error
		if moved, err = ma.srv.machine.MoveLogValues(ma.stopping); err != nil {
			// expected while a snapshot is loaded, and during shutdown; the store reports damage
			// itself
			ma.srv.log.Debug("could not move values out of the Raft log; the next step tries again", "err", err)
		}
	}
}
