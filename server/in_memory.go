package server

import (
	"errors"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/internal/memory"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/replica"
)

// This file has the limits of "durability memory": see docs/design/memory.md.

const (
	// The log keeps 1/backlogDivisor of maxmemory for members that lag, or backlogBytesMin.
	backlogDivisor   = 32
	backlogBytesMin  = 16 << 20
	backlogTrimBytes = 4 << 20 // it is trimmed whenever it has grown by this much

	// A snapshot or an export may keep 1/snapshotMemoryDivisor of maxmemory in replaced values, and
	// as much in entries, or snapshotMemoryMin. Under many writes, it would never end with that. So
	// each may also take 1/spareMemoryDivisor of the node's spare memory, up to maxmemory.
	spareMemoryDivisor    = 3
	snapshotMemoryDivisor = 4
	snapshotMemoryMin     = 64 << 20

	// Old versions may take 1/oldValuesDivisor of maxmemory, or oldValuesBytesMin, unless a reader
	// needs them.
	oldValuesDivisor  = 16
	oldValuesBytesMin = 16 << 20
)

var errNoEvictionInMemory = errors.New("durability memory: this directory has the data of a group that does not evict keys at " +
	"maxmemory. The next restart would lose them, so nothing was changed. If that is intended, start with an empty directory; to load " +
	"a backup, then run redoubt restore --from FILE --to ADDRESS. Or run the node with its old durability, give the group and the " +
	"node maxmemory with a policy that evicts and no max-data-size, and stop it with SIGTERM")

func (srv *Server) isInMemory() bool { return srv.conf.View().IsInMemory() }

// memoryFS returns sm.Options.Memory.
func (srv *Server) memoryFS() *mvcc.MemoryFS {
	if !srv.isInMemory() {
		return nil
	}
	return mvcc.NewMemoryFS(srv.snapshotMemoryMax, func(work func()) { go work() })
}

// withMemoryLog adapts the options of the replica to the node's durability.
func (srv *Server) withMemoryLog(o replica.Options) replica.Options {
	if o.InMemory = srv.isInMemory(); o.InMemory {
		o.CompactAfterBytes, o.SnapshotLogBytesMax = backlogTrimBytes, srv.snapshotMemoryMax
		o.RetainedLogBytesMax = uint64(max(srv.conf.Bytes("maxmemory")/backlogDivisor, backlogBytesMin))
	}
	return o
}

// snapshotMemoryMax takes half of the node's memory for a maxmemory that is not set.
func (srv *Server) snapshotMemoryMax() int64 {
	limit := srv.conf.Bytes("maxmemory")
	if limit == 0 {
		limit = srv.softMemoryLimitBytes / 2
	}
	spare := memory.ChangingSizes.Maxmemory(srv.softMemoryLimitBytes) - limit
	return max(limit/snapshotMemoryDivisor, snapshotMemoryMin, min(spare/spareMemoryDivisor, limit))
}

// oldValuesBytesMax returns 0 for no limit.
func (srv *Server) oldValuesBytesMax() int64 {
	if !srv.isInMemory() || !srv.conf.View().IsDefault("history-max-bytes") {
		return 0
	}
	return max(srv.conf.Bytes("maxmemory")/oldValuesDivisor, oldValuesBytesMin)
}

// checkMoveToMemory is sm.Options.CheckMoveToMemory. Both the stored directives and the node's must
// evict keys, since the log may have changed the former. With max-data-size, the stored keys may
// not fit into memory.
func (srv *Server) checkMoveToMemory(store *mvcc.Store) error {
	isSet := func(name string) bool {
		value := keyspace.StoredDirective(store, name)
		return value != "" && value != "0"
	}
	storedPolicy := keyspace.ParsePolicy(keyspace.StoredDirective(store, "maxmemory-policy"))
	hasEvicted := !isSet("max-data-size") && commit.Evicts(isSet("maxmemory"), storedPolicy)
	evicts := commit.Evicts(commit.LimitsOf(srv.conf.View()).DataBytesMax > 0, keyspace.ParsePolicy(srv.conf.String("maxmemory-policy")))
	if hasEvicted && evicts || srv.group.JoinPlan.IsFirstStartup {
		return nil
	}
	return errNoEvictionInMemory
}

// ownGarbageRounds is how often one step of maintenance takes the store's lock for freeOwnGarbage.
const ownGarbageRounds = 10

// freeOwnGarbage frees what the leader's steps have left at this member. A leader must not do so,
// since it proposes those steps only while it has garbage itself.
func (ma *maintenance) freeOwnGarbage() {
	if !ma.srv.machine.IsInMemory() {
		return
	}
	for range ownGarbageRounds {
		if ma.srv.machine.FreeOwnGarbage(compactPerEntryMax) < compactPerEntryMax {
			return
		}
	}
}
