package server

import (
	"cmp"
	"iter"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/redoubt-db/redoubt/backup/archive"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/health"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/members/alarm"
	"github.com/redoubt-db/redoubt/resp/words"
	"github.com/redoubt-db/redoubt/shards"
)

// finalUploadTimeout is how long a shutdown waits for the upload of the last changes.
const finalUploadTimeout = 400 * time.Millisecond

// continuousBackup owns the node's uploader. It combines the settings and the status of this node
// with those of the other voters and shards. Its methods may be called before start.
type continuousBackup struct {
	conf         *conf.Set
	clockProblem func() string                         // why the clock is in doubt, or ""
	otherVoters  iter.Seq2[string, members.PeerStatus] // by client address
	otherShards  iter.Seq2[string, shards.ShardStatus] // those with slots, by name
	uploader     atomic.Pointer[archive.Uploader]      // nil before start
}

func (b *continuousBackup) start(o archive.Options) {
	o.Settings = b.settings
	u := archive.NewUploader(o)
	u.Start()
	b.uploader.Store(u)
}

// stop uploads the last changes, so it must be called while this node is still the leader.
func (b *continuousBackup) stop() {
	if u := b.uploader.Load(); u != nil {
		u.Stop(finalUploadTimeout)
	}
}

// wait returns when the uploader has exited after stop.
func (b *continuousBackup) wait() {
	if u := b.uploader.Load(); u != nil {
		u.Wait()
	}
}

// settings returns this node's settings, with the longest retention of all voters. Nothing
// expires while the clock is in doubt.
func (b *continuousBackup) settings() archive.Settings {
	s := b.ownSettings()
	if s.URL != "" {
		if b.clockProblem() != "" {
			s.Retention = 0
		}
		for _, peer := range b.otherVoters {
			s.Respect(archive.ParsePolicy(peer.BackupPolicy))
		}
	}
	return *s
}

func (b *continuousBackup) ownSettings() *archive.Settings {
	view := b.conf.View()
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

func (b *continuousBackup) beforeCompaction(compacted uint64) {
	if u := b.uploader.Load(); u != nil {
		u.BeforeCompaction(compacted)
	}
}

// compactionLimit returns the revision up to which history can be compacted without a gap in
// the continuous backup.
func (b *continuousBackup) compactionLimit(compacted uint64) (rev uint64, ok bool) {
	if u := b.uploader.Load(); u != nil {
		return u.CompactionLimit(compacted)
	}
	return compacted, b.conf.String("backup-url") != "" // this node may be about to continue the backup
}

// status returns the uploader's status. The leader also checks the settings of the others.
func (b *continuousBackup) status() archive.Status {
	u := b.uploader.Load()
	if u == nil {
		return archive.Status{}
	}
	s := u.Status()
	if s.Uploading {
		own := b.ownSettings()
		for address, peer := range b.otherVoters {
			s.Problem = cmp.Or(s.Problem, own.FailoverProblem(address, archive.ParsePolicy(peer.BackupPolicy)))
		}
	}
	return s
}

func (b *continuousBackup) problem() string { return words.OneLine(b.status().Problem) }

// baseSecond returns the time of the newest base backup in Unix seconds, or 0.
func baseSecond(s *archive.Status) int64 { return max(0, s.NewestBaseTime.Unix()) }

// statusWord returns the state of the whole backup: a problem of any voter or shard counts.
func (b *continuousBackup) statusWord(s *archive.Status) string {
	works := s.Problem == ""
	for _, peer := range b.otherVoters {
		hasAlarm := slices.ContainsFunc(peer.Alarms, func(a alarm.Alarm) bool { return a.Name == health.Backup })
		works = works && !(hasAlarm && peer.Age < members.StatusAgeMax)
	}
	for _, shard := range b.otherShards {
		works = works && !slices.ContainsFunc(shard.Alarms, func(a health.Alarm) bool { return a.Name == health.Backup })
	}
	if works && !s.IsVerified {
		return "pending"
	}
	if works {
		return "ok"
	}
	return "err"
}

// writeInfo adds the continuous backup to INFO persistence.
func (b *continuousBackup) writeInfo(field func(name string, value any)) {
	s := b.status()
	if field("backup_enabled", boolNumber(s.Enabled)); !s.Enabled {
		return
	}
	field("backup_status", b.statusWord(&s))
	field("backup_uploading", boolNumber(s.Uploading))
	field("backup_revision", s.UploadedRevision)
	field("backup_lag_ms", s.Lag.Milliseconds())
	field("backup_last_base_time", baseSecond(&s))
	field("backup_gaps", s.GapCount)
	field("backup_failures", s.FailureCount)
	field("backup_uploaded_bytes", s.UploadedBytes)
}

func (b *continuousBackup) collect(emit func(name, help string, kind prometheus.ValueType, v float64)) {
	s := b.status()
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
