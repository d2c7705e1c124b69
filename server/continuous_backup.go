package server

import (
	"cmp"
	"iter"
	"os"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/redoubt-db/redoubt/backup/archive"
	"github.com/redoubt-db/redoubt/internal/health"
	"github.com/redoubt-db/redoubt/internal/objectstore"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/members/alarm"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/resp/words"
	"github.com/redoubt-db/redoubt/sm"
)

// finalUploadTimeout is how long a shutdown waits for the upload of the last changes.
const finalUploadTimeout = 400 * time.Millisecond

func (srv *Server) startContinuousBackup() {
	host, _ := os.Hostname() // it is only shown to the operator
	u := archive.NewUploader(archive.Options{
		Machine: srv.machine, GroupID: srv.replica.Cluster(), Log: srv.log, Settings: srv.backupSettings,
		ReadIndex: srv.replica.ReadIndex, AwaitSync: srv.writer.AwaitSync, OpenStore: objectstore.Open,
		HostName: host, HasDiverged: func() bool { return len(srv.divergedAlarms()) > 0 }, SetDiverged: srv.setDiverged,
		OtherShards: srv.otherShardsWithSlots,
		IsLeader: func() bool {
			l := srv.replica.Leader()
			return l.Known && l.IsSelf
		},
	})
	u.Start()
	srv.backupUploader.Store(u)
}

func (srv *Server) otherShardsWithSlots() (list []archive.OtherShard) {
	for name, status := range srv.shards.OtherOwners() {
		list = append(list, archive.OtherShard{GroupID: status.ID, Name: name, LogTimeMillis: status.Now})
	}
	return list
}

func (srv *Server) divergedAlarms() []sm.Alarm {
	return slices.DeleteFunc(slices.Clone(srv.machine.Alarms()), func(a sm.Alarm) bool { return a.Name != health.Diverged })
}

func (srv *Server) setDiverged(raised bool) {
	if raised {
		srv.group.SetAlarmAsync(health.Diverged, srv.replica.ID(), true)
		return
	}
	for _, a := range srv.divergedAlarms() {
		srv.group.SetAlarmAsync(a.Name, a.NodeID, false)
	}
}

// backupSettings returns this node's settings, with the longest retention of all voters. Nothing
// expires while the clock is in doubt.
func (srv *Server) backupSettings() archive.Settings {
	s := srv.ownBackupSettings()
	if s.URL != "" {
		if srv.clock.Problem() != "" {
			s.Retention = 0
		}
		for _, peer := range srv.otherVoters() {
			s.Respect(archive.ParsePolicy(peer.BackupPolicy))
		}
	}
	return *s
}

// otherVoters yields the client address and the last status of each other voter that has answered.
func (srv *Server) otherVoters() iter.Seq2[string, members.PeerStatus] {
	return func(yield func(string, members.PeerStatus) bool) {
		for _, m := range srv.group.Members() {
			if peer, ok := srv.group.LastStatus(m.NodeID); ok && m.Role == replica.Voter && m.NodeID != srv.replica.ID() {
				if !yield(m.ClientAddress, peer) {
					return
				}
			}
		}
	}
}

func (srv *Server) ownBackupSettings() *archive.Settings {
	view := srv.conf.View()
	duration := func(name string) time.Duration { return time.Duration(view.Int(name)) * time.Millisecond }
	s := &archive.Settings{
		URL: view.String("backup-url"), CredentialsFile: view.String("backup-credentials-file"),
		UploadInterval: duration("backup-interval"), BaseInterval: duration("backup-base-interval"),
		Retention: view.BackupRetention(time.Now()), Recipients: view.String("backup-recipients"),
	}
	if s.Recipients == "none" {
		s.Recipients, s.EndsEncryption = "", true
	}
	return s
}

func (srv *Server) beforeCompaction(compacted uint64) {
	if u := srv.backupUploader.Load(); u != nil {
		u.BeforeCompaction(compacted)
	}
}

// backupCompactionLimit returns the revision up to which history can be compacted without a gap in
// the continuous backup.
func (srv *Server) backupCompactionLimit(compacted uint64) (rev uint64, ok bool) {
	if u := srv.backupUploader.Load(); u != nil {
		return u.CompactionLimit(compacted)
	}
	return compacted, srv.conf.String("backup-url") != "" // this node may be about to continue the backup
}

// backupStatus returns the uploader's status. The leader also checks the settings of the others.
func (srv *Server) backupStatus() archive.Status {
	u := srv.backupUploader.Load()
	if u == nil {
		return archive.Status{}
	}
	s := u.Status()
	if s.Uploading {
		own := srv.ownBackupSettings()
		for address, peer := range srv.otherVoters() {
			s.Problem = cmp.Or(s.Problem, own.FailoverProblem(address, archive.ParsePolicy(peer.BackupPolicy)))
		}
	}
	return s
}

func (srv *Server) backupReason() string { return words.OneLine(srv.backupStatus().Problem) }

// baseSecond returns the time of the newest base backup in Unix seconds, or 0.
func baseSecond(s *archive.Status) int64 { return max(0, s.NewestBaseTime.Unix()) }

// backupStatusWord returns the state of the whole backup: a problem of any voter or shard counts.
func (srv *Server) backupStatusWord(s *archive.Status) string {
	works := s.Problem == ""
	for _, peer := range srv.otherVoters() {
		hasAlarm := slices.ContainsFunc(peer.Alarms, func(a alarm.Alarm) bool { return a.Name == health.Backup })
		works = works && !(hasAlarm && peer.Age < members.StatusAgeMax)
	}
	for _, shard := range srv.shards.OtherOwners() {
		works = works && !slices.ContainsFunc(shard.Alarms, func(a health.Alarm) bool { return a.Name == health.Backup })
	}
	if works && !s.IsVerified {
		return "pending"
	}
	return okOrErr(works)
}

// infoBackup adds the continuous backup to INFO persistence.
func infoBackup(srv *Server, w *infoWriter) {
	s := srv.backupStatus()
	if w.field("backup_enabled", boolNumber(s.Enabled)); !s.Enabled {
		return
	}
	w.field("backup_status", srv.backupStatusWord(&s))
	w.field("backup_uploading", boolNumber(s.Uploading))
	w.field("backup_revision", s.UploadedRevision)
	w.field("backup_lag_ms", s.Lag.Milliseconds())
	w.field("backup_last_base_time", baseSecond(&s))
	w.field("backup_gaps", s.GapCount)
	w.field("backup_failures", s.FailureCount)
	w.field("backup_uploaded_bytes", s.UploadedBytes)
}

func (srv *Server) collectBackup(emit func(name, help string, kind prometheus.ValueType, v float64)) {
	s := srv.backupStatus()
	if !s.Enabled {
		return
	}
	emit("redoubt_backup_gaps_total", "Gaps in the continuous backup that this node has found.", counter, float64(s.GapCount))
	emit("redoubt_backup_failures_total", "Operations of the continuous backup that failed.", counter, float64(s.FailureCount))
	emit("redoubt_backup_uploaded_bytes_total", "Compressed bytes sent to the continuous backup.", counter, float64(s.UploadedBytes))
	if s.Uploading {
		emit("redoubt_backup_lag_seconds", "Age of the newest state in the continuous backup; only the leader has it.", gauge,
			s.Lag.Seconds())
		emit("redoubt_backup_last_base_timestamp_seconds", "Time of the newest base backup, or 0; only the leader has it.", gauge,
			float64(baseSecond(&s)))
	}
}
