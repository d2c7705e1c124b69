package server

import (
	"github.com/redoubt-db/redoubt/fromredis/redisfiles"
	"github.com/redoubt-db/redoubt/server/internal/admin"
)

// adminEnv returns what the administrative commands use of the node.
func (srv *Server) adminEnv() admin.Env {
	return admin.Env{
		Conf: srv.conf, Log: srv.log, Clock: srv.clock, Version: srv.version, RunID: srv.runID, Pool: srv.workerPool,
		Writer: srv.writer, Shards: srv.shards, Clients: srv.clients, Users: srv.users, Importer: srv.importer, Group: srv.group,
		Machine: srv.machine, Replica: srv.replica, SentinelPort: &srv.sentinelPort, Stats: &srv.stats, Disk: &srv.diskSpace,

		State: &srv.state, Stopping: &srv.stopping, DefragRunning: &srv.memory.defragRunning,
		ShutdownAtNanos: &srv.readiness.shutdownAtNanos,

		Revision: srv.revision, ClientPort: srv.clientPort, Alarms: srv.groupAlarms, ConfigWarnings: srv.configWarnings.text,
		ReviewConf: srv.reviewConf, WriteDump: srv.redisFiles.save, WriteBackupInfo: srv.continuousBackup.writeInfo,
		ReleaseMemory: srv.releaseMemory, RewriteAOF: srv.redisFiles.rewriteAOF, HasAOFFailed: srv.redisFiles.hasAOFFailed,
		ReleaseDumpsIfFull: srv.redisFiles.releaseIfFull, PinHistory: srv.pinForBackup,

		Stopped:         func() <-chan struct{} { return srv.maintenance.stopping },
		SetActiveExpire: func(on bool) { srv.maintenance.activeExpireOn.Store(on) },
		SyncClock: func() error {
			srv.maintenance.pendingProposals.Add(1) // suspends expiry
			defer srv.maintenance.pendingProposals.Add(-1)
			return srv.group.SyncClock()
		},
		Shutdown: func(now bool, mode redisfiles.StopMode) {
			srv.redisFiles.stopMode.Store(int32(mode))
			if now {
				srv.skipsShutdownDelay.Store(true)
			}
			if srv.onShutdown != nil {
				srv.onShutdown("SHUTDOWN")
			}
		},
	}
}
