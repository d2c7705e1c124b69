package server

import (
	"maps"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/backup/archive"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/members"
)

func TestContinuousBackupKeepsWhatMayBeNeeded(t *testing.T) {
	url := "file://" + t.TempDir()
	set, _, err := conf.Load([]string{"--backup-url", url}, nil)
	if err != nil {
		t.Fatal(err)
	}
	other, clockProblem := archive.Settings{URL: url, Retention: 10000 * time.Hour}, ""
	b := &continuousBackup{conf: set, clockProblem: func() string { return clockProblem },
		otherVoters: maps.All(map[string]members.PeerStatus{"other": {HelloReply: members.HelloReply{BackupPolicy: other.Policy()}}})}
	if rev, ok := b.compactionLimit(7); rev != 7 || !ok {
		t.Errorf("compactionLimit(7) before the start = %d, %v, want 7, true", rev, ok)
	}
	if got := b.settings().Retention; got != other.Retention {
		t.Errorf("the retention is %v, want the other voter's %v", got, other.Retention)
	}
	clockProblem = "the clock has jumped"
	if got := b.settings().Retention; got != 0 {
		t.Errorf("the retention with a doubtful clock is %v, want no limit", got)
	}
}
