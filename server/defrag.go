package server

import (
	"context"
	"math"
	"time"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/server/internal/admin"
)

// This file has the node's part of etcd's Defragment.

const (
	defragPollInterval = 10 * time.Millisecond

	// garbageWaitMax bounds the wait for compaction to finish, which it may never do on a busy
	// node.
	garbageWaitMax = 30 * time.Second

	// deletionWaitMax bounds the wait for replaced files to be deleted. An export may keep them
	// open.
	deletionWaitMax = 3 * time.Second
)

// compactionMax returns how far history may be compacted without a loss for exports, watches and
// consumers of the change feed. While writes are refused for lack of space, those do not count.
func (srv *Server) compactionMax(compacted uint64) uint64 {
	limit := uint64(math.MaxUint64)
	if !srv.writer.GrowthGuard.Refusal().IsNone() {
		return limit
	}
	if pinned := srv.exports.oldestPinned(); pinned != 0 {
		limit = pinned
	}
	if pinned, ok := srv.groupCompactionLimit(compacted); ok {
		limit = min(limit, pinned)
	}
	return limit
}

// freeDiskNow frees the disk space of compacted data. Once begun, the work continues even if ctx is
// cancelled, since etcdctl waits only five seconds by default.
func (ma *maintenance) freeDiskNow(ctx context.Context) error {
	result := make(chan error, 1)
	for requests := ma.defragRequests; ; requests = nil {
		select {
		case requests <- result:
		case err := <-result:
			return err
		case <-ctx.Done():
			return ctx.Err()
		case <-ma.stopping:
			return admin.ErrShuttingDown
		}
	}
}

// serveDefrags serves freeDiskNow, one request at a time, until maintenance stops.
func (ma *maintenance) serveDefrags() {
	for {
		select {
		case result := <-ma.defragRequests:
			result <- ma.defragment()
		case <-ma.stopping:
			return
		}
	}
}

func (ma *maintenance) defragment() error {
	srv := ma.srv
	if err := ma.poll(garbageWaitMax, func() bool { return srv.garbageVersions() == 0 }); err != nil {
		return err
	}
	// The batch that removed the last garbage may still be open. One more step is applied after it.
	if err := srv.group.SubmitAndWait(commit.CompactStep(1)...); err != nil {
		return err
	}
	if err := ma.poll(math.MaxInt64, func() bool { return !ma.releasingMemoryOrDisk.Swap(true) }); err != nil {
		return err
	}
	defer ma.releasingMemoryOrDisk.Store(false)
	if err := ma.freeDisk(); err != nil {
		return err
	}
	return ma.poll(deletionWaitMax, func() bool {
		defer srv.machine.RUnlock()
		return !srv.machine.RLock() || srv.machine.Space().Store.DiskObsolete() == 0
	})
}

// poll waits until a condition is true or limit has passed. It fails only when maintenance stops.
func (ma *maintenance) poll(limit time.Duration, condition func() bool) error {
	for began := time.Now(); !condition() && time.Since(began) < limit; {
		select {
		case <-time.After(defragPollInterval):
		case <-ma.stopping:
			return admin.ErrShuttingDown
		}
	}
	return nil
}
