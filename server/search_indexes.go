package server

import (
	"fmt"
	"runtime/debug"
	"time"

	"github.com/redoubt-db/redoubt/internal/memory"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
)

// This file runs the updates of the node's search indexes. The goroutine exists only while there is
// work. Searches are correct however far it lags behind.

const (
	// indexingPauseMin is the time between two updates once the indexes have caught up. Changes
	// accumulate meanwhile, so a document that keeps changing is not indexed each time.
	indexingPauseMin   = 10 * time.Millisecond
	indexingRetryPause = time.Minute // after a failure, such as an error of the disk
	// A new index in a full cache displaces values, whose memory is free only after
	// defragmentation. So it grows there by at most maxmemory in this time.
	indexGrowthTime = 20 * time.Second

	indexesMemoryDivisor = 2 // indexes take at most 1/indexesMemoryDivisor of the process's memory
)

func (srv *Server) indexLimits() (l keyspace.IndexLimits) {
	limit := srv.conf.Bytes("maxmemory")
	l.BytesMax = min(zeroAsUnlimited(limit), zeroAsUnlimited(srv.memoryLimitBytes)/indexesMemoryDivisor)
	if offloads(srv.conf.View()) {
		l.ResidentBytesMax = limit
	}
	return l
}

// startIndexing starts updateIndexes if there is work and it is not running.
func (ma *maintenance) startIndexing() {
	ma.srv.reportIndexMemory()
	if !ma.indexingRunning.Load() && ma.srv.machine.IndexesNeedUpdate(ma.srv.indexLimits()) {
		ma.indexingRunning.Store(true)
		ma.done.Go(ma.updateIndexes)
	}
}

func (ma *maintenance) updateIndexes() {
	defer ma.indexingRunning.Store(false)
	for {
		select {
		case <-time.After(ma.updateIndexesOnce()):
		case <-ma.stopping:
			return
		}
		if !ma.srv.machine.IndexesNeedUpdate(ma.srv.indexLimits()) {
			return
		}
	}
}

// updateIndexesOnce returns how long to wait before the next update. Unless there is a backlog,
// indexing takes at most half of the time.
func (ma *maintenance) updateIndexesOnce() (pause time.Duration) {
	defer func() {
		if reason := recover(); reason != nil {
			ma.srv.log.Error("Updating the search indexes failed; searches stay correct, but may be slow", "reason", fmt.Sprint(reason),
				"stack", string(debug.Stack()))
			pause = indexingRetryPause
		}
	}()
	began, before := ma.srv.mono(), ma.srv.reportIndexMemory()
	more, tooLarge := ma.srv.machine.UpdateIndexes(ma.srv.indexLimits(), ma.stopping)
	for _, name := range tooLarge {
		ma.srv.log.Warn("A search index is too large for this node's memory, so its searches read all documents; raise maxmemory, or "+
			"index fewer fields", "index", name)
	}
	data, limit := ma.srv.reportIndexMemory(), ma.srv.conf.Bytes("maxmemory")
	took, grown := time.Duration(ma.srv.mono()-began), data.BuildingSearchBytes-before.BuildingSearchBytes
	switch {
	case grown > 0 && limit > 0 && data.UsedBytes > limit/4*3:
		return time.Duration(min(float64(grown)/float64(limit), 1)*float64(indexGrowthTime)) - took
	case more:
		return 0
	}
	return max(indexingPauseMin, took)
}

// reportIndexMemory keeps the garbage collector from allowing more garbage because of the indexes
// of keys, deadlines and searches.
func (srv *Server) reportIndexMemory() (data mvcc.DataMemory) {
	if srv.machine.RLock() {
		data = srv.machine.Space().Store.DataMemory()
	}
	srv.machine.RUnlock()
	memory.SetHeapDataBytes(data.GoHeapBytes)
	return data
}
