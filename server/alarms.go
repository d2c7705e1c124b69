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

// While the quota or the disk is full, space is reclaimed repeatedly. The pause after a run is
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
	if over != raised {
		srv.group.SetAlarmAsync(members.NoSpace, srv.replica.ID(), over)
	} else if over || srv.writer.GrowthGuard.DiskSpaceLow.Load() {
		ma.reclaim()
	}
}

func (srv *Server) isDiskScarce() bool {
	return srv.writer.GrowthGuard.OverQuota.Load() || srv.writer.GrowthGuard.DiskSpaceLow.Load()
}

// reclaim starts to free the disk space of data that was deleted and compacted since the last run.
// The store itself would free it only after many more writes, and those are refused.
func (ma *maintenance) reclaim() {
	if ma.srv.mono() < ma.nextReclaimNanos.Load() || ma.releasingMemoryOrDisk.Swap(true) {
		return
	}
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

func (ma *maintenance) freeDisk() error {
	return ma.srv.machine.Reclaim(ma.srv.group.Context(), func() uint64 {
		free, _ := diskspace.Free(ma.srv.conf.String("dir")) // 0 after an error
		return uint64(max(0, free))
	})
}

func (srv *Server) garbageVersions() int {
	defer srv.machine.RUnlock()
	if !srv.machine.RLock() {
		return 0
	}
	return srv.machine.Space().Store.Garbage()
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
	case srv.readiness.startingUp.Load():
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
		if name != members.NoSpace && name != members.Corrupt && name != members.Foreign && name != health.Diverged &&
			name != health.Repaired && name != health.DataLoss {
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
	if name == health.Repaired {
		return srv.disarmRepaired(s, node)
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
