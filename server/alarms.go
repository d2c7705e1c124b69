package server

import (
	"slices"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/internal/health"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/server/internal/diskspace"
	"github.com/redoubt-db/redoubt/sm"
)

// While NOSPACE is raised, disk space is reclaimed repeatedly. The pause after a run is
// reclaimPause, or reclaimPauseFactor times the duration of the run if that is longer: each run may
// rewrite the whole store.
const (
	reclaimPause       = 3 * time.Second
	reclaimPauseFactor = 4
)

// onDiskFull makes this node refuse writes that need more space while its disk is full. It also
// compacts the Raft log to free space.
func (srv *Server) onDiskFull(full bool) {
	srv.writer.GrowthGuard.DiskSpaceLow.Store(full)
	srv.group.RequestRound() // so that the other members learn of it at once
	if full && srv.compactingLog.CompareAndSwap(false, true) {
		go func() { // exits when the snapshot is done, or when the replica is closed
			defer srv.compactingLog.Store(false)
			if err := srv.replica.Snapshot(); err != nil {
				srv.log.Warn("could not compact the Raft log to free disk space", "err", err)
			}
		}()
	}
}

// onAlarms makes this node refuse or allow writes according to the replicated alarms. The apply
// goroutine calls it.
func (srv *Server) onAlarms(list []sm.Alarm) {
	srv.writer.GrowthGuard.OverQuota.Store(slices.ContainsFunc(list, func(a sm.Alarm) bool { return a.Name == members.NoSpace }))
	srv.writer.GrowthGuard.ForeignAlarmRaised.Store(slices.ContainsFunc(list, func(a sm.Alarm) bool { return a.Name == members.Foreign }))
}

// checkQuota raises this node's NOSPACE when its data outgrow quota-bytes, and disarms it when
// compaction has freed enough. It is called every second, so a lost proposal is soon repeated.
func (ma *maintenance) checkQuota() {
	srv := ma.srv
	quota := srv.conf.Bytes("quota-bytes")
	over := quota > 0 && srv.diskUsed() > uint64(quota)
	raised := slices.Contains(srv.machine.Alarms(), sm.Alarm{Name: members.NoSpace, NodeID: srv.replica.ID()})
	if over == raised {
		if over {
			ma.reclaim()
		}
		return
	}
	srv.group.SetAlarmAsync(members.NoSpace, srv.replica.ID(), over)
}

// diskReclaimState is the progress of deletion and compaction. While it stays the same, there is no
// more disk space to free.
type diskReclaimState struct {
	revision, compactedRev uint64
	garbageVersions        int
}

// reclaim starts to free the disk space of data that was deleted and compacted since the last run.
// The store itself would free it only after many more writes, and NOSPACE refuses those.
func (ma *maintenance) reclaim() {
	now := ma.srv.reclaimState()
	if now == ma.stateAtLastReclaim || ma.srv.mono() < ma.nextReclaimNanos.Load() || ma.releasingMemoryOrDisk.Swap(true) {
		return
	}
	ma.stateAtLastReclaim = now
	ma.done.Go(func() {
		defer ma.releasingMemoryOrDisk.Store(false)
		began := ma.srv.mono()
		if err := ma.freeDisk(); err != nil {
			// expected while a snapshot is loaded, and during shutdown
			ma.srv.log.Debug("could not reclaim the disk space of deleted data", "err", err)
		}
		finished := ma.srv.mono()
		ma.nextReclaimNanos.Store(finished + max(int64(reclaimPause), reclaimPauseFactor*(finished-began)))
	})
}

// freeDisk merges all files of the store if there is space for a second copy of the data: no old
// file is removed before all are merged. Otherwise it only flushes, and lets Pebble choose which
// files to merge.
func (ma *maintenance) freeDisk() error {
	free, err := diskspace.Free(ma.srv.conf.String("dir"))
	if err == nil && free-ma.srv.conf.Bytes("free-space-reserve") > int64(ma.srv.diskUsed()) {
		return ma.srv.machine.Reclaim(ma.srv.group.Context())
	}
	return ma.srv.machine.ReleaseMemory(ma.stopping)
}

func (srv *Server) reclaimState() (f diskReclaimState) {
	defer srv.machine.RUnlock()
	if srv.machine.RLock() {
		store := srv.machine.Space().Store
		f = diskReclaimState{store.Revision(), store.Compacted(), store.Garbage()}
	}
	return f
}

func (srv *Server) diskUsed() uint64 {
	defer srv.machine.RUnlock()
	if !srv.machine.RLock() {
		return 0
	}
	return uint64(srv.machine.Space().Store.DiskUsed())
}

// raftAlarm is RAFT ALARM LIST | DISARM [name [node]].
func (srv *Server) raftAlarm(s *clients.Session, args [][]byte) resp.Value {
	switch {
	case argv.Is(args[2], "LIST") && len(args) == 3:
		return health.AlarmsReply(srv.groupAlarms())
	case srv.startingUp.Load():
		return members.LoadingReply
	case argv.Is(args[2], "DISARM"):
		return srv.disarm(s, args[3:])
	}
	return resp.Error("ERR syntax error")
}

// disarm replies with the number of alarms that it disarmed.
func (srv *Server) disarm(s *clients.Session, which [][]byte) resp.Value {
	name, node := "", uint64(0)
	if len(which) > 0 {
		name = strings.ToUpper(string(which[0]))
		if name != members.NoSpace && name != members.Corrupt && name != members.Foreign && name != health.Diverged {
			return resp.Error("ERR the alarms are " + members.NoSpace + ", " + members.Corrupt + " and " + members.Foreign +
				"; others end with their reason")
		}
	}
	if len(which) > 1 {
		var ok bool
		if node, ok = srv.group.Lookup(string(which[1])); !ok {
			return errNoMember
		}
	}
	return s.RunOnPool(func() resp.Value {
		disarmed := int64(0)
		for _, a := range srv.machine.Alarms() {
			if name != "" && a.Name != name || node != 0 && a.NodeID != node {
				continue
			}
			if err := srv.group.SetAlarm(a.Name, a.NodeID, false); err != nil {
				return commit.ErrorReply(err)
			}
			disarmed++
		}
		return resp.Int(disarmed)
	})
}
