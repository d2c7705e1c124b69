package server

import (
	"math"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/redoubt-db/redoubt/etcd"
)

// openEtcd serves etcd's clients, if etcd-port is set.
func (srv *Server) openEtcd() error {
	activity := srv.machine.Activity.Of(uint32(srv.conf.Int("etcd-database")))
	o := etcd.Options{
		Conf: srv.conf, Log: srv.log, Clock: srv.clock, Machine: srv.machine, Replica: srv.replica, Writer: srv.writer, Group: srv.group,
		Users: srv.users, MemoryLimitBytes: srv.memoryLimitBytes, ClientsPaused: srv.clients.Paused, Failures: &srv.stats.Failures,
		OnFailedLogin:     srv.recordFailedLogin,
		DatabaseLocked:    srv.clients.IsDatabaseLocked,
		CompactableRevMax: srv.compactionMax, AwaitDiskReclaimed: srv.maintenance.freeDiskNow,
		RedisClientCount: func() int64 {
			return srv.clients.Count().CountedClients + srv.sentinelPort.Load().Connections()
		},
		CountCall: func() {
			srv.stats.TotalCommands.Add(1)
			activity.Commands.Add(1)
			srv.stats.SocketReads.Add(1)
		},
	}
	if srv.conf.Int("etcd-port") == 0 {
		etcd.RemoveStaleURLs(o)
		return nil
	}
	if srv.conf.Bool("etcd-tls") {
		o.TLS = srv.certificates.active.Config
	}
	return etcd.Open(o, srv.etcd.Store)
}

func (srv *Server) etcdConnections() (n int64) {
	if s := srv.etcd.Load(); s != nil {
		n, _ = s.Count()
	}
	return n
}

// notifyEtcd is called when entries or a snapshot were applied.
func (srv *Server) notifyEtcd() {
	if s := srv.etcd.Load(); s != nil {
		s.Applied()
	}
}

// localCompactionLimit returns the revision up to which history can be compacted without a loss for
// this node's Redis and etcd clients, and for replica groups that read from it. ok is false if none
// of them sets a limit.
func (srv *Server) localCompactionLimit(compacted uint64) (rev uint64, ok bool) {
	lowerTo := func(pinned uint64, isSet bool) {
		if isSet && (!ok || pinned < rev) {
			rev, ok = pinned, true
		}
	}
	lowerTo(srv.clients.Changes().RetainedRevision(compacted))
	lowerTo(srv.importer.CompactionLimit(compacted))
	lowerTo(srv.continuousBackup.compactionLimit(compacted))
	moving := srv.shards.RetainedRevision() // a shard that copies slots reads the changes too
	lowerTo(max(moving, compacted), moving != math.MaxUint64)
	if s := srv.etcd.Load(); s != nil {
		lowerTo(s.CompactionLimit(compacted))
	}
	return rev, ok
}

// advertisedCompactionLimit is consumerCompactionLimit, lowered to the revision of an export.
func (srv *Server) advertisedCompactionLimit() uint64 {
	limit := srv.consumerCompactionLimit()
	if pinned := srv.exports.oldestPinned(); pinned != 0 && (limit == 0 || pinned < limit) {
		return pinned + 1
	}
	return limit
}

// consumerCompactionLimit returns localCompactionLimit in the form that is sent to other members:
// see watch.Feed.AnnouncedRetention.
func (srv *Server) consumerCompactionLimit() uint64 {
	changes := srv.clients.Changes()
	if _, hasReplicas := srv.importer.CompactionLimit(0); !hasReplicas && srv.etcd.Load() == nil &&
		srv.shards.RetainedRevision() == math.MaxUint64 && srv.conf.String("backup-url") == "" {
		return changes.AnnouncedRetention()
	}
	_, compacted := changes.Revisions()
	if rev, ok := srv.localCompactionLimit(compacted); ok {
		return rev + 1
	}
	return 0
}

func (srv *Server) collectEtcd(emit func(name, help string, kind prometheus.ValueType, v float64)) {
	if s := srv.etcd.Load(); s != nil {
		connections, watches := s.Count()
		emit("redoubt_etcd_connections", "Connections to etcd-port that are open.", gauge, float64(connections))
		emit("redoubt_etcd_watches", "Watches of etcd's clients.", gauge, float64(watches))
	}
}
