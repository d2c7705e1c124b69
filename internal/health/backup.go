package health

import (
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
)

// BackupState is the state of a group's continuous backup.
type BackupState struct {
	Status   string        // ok, pending or err; "" if the member that was asked uploads nothing
	Age      time.Duration // of the newest state in the backup; negative if this leader has uploaded none
	BaseTime time.Time     // of the newest base backup; zero if none is known
}

// ParseBackup reads a BackupState from the fields of INFO persistence. Only the leader has them.
func ParseBackup(info map[string]string) (b BackupState) {
	if info["backup_uploading"] != "1" {
		return b
	}
	b.Status, b.Age = info["backup_status"], parseLag(info["backup_lag_ms"])
	if second := client.Number(info["backup_last_base_time"]); second > 0 {
		b.BaseTime = time.Unix(second, 0).UTC()
	} else if info["backup_revision"] == "0" {
		b.Age = -1
	}
	return b
}

// String returns a sentence without its period.
func (b BackupState) String() string {
	text := "The continuous backup is " + map[string]string{"ok": "verified", "pending": "not verified yet", "err": "failing"}[b.Status]
	if b.Age >= 0 {
		text += ", and " + b.Age.Round(time.Second).String() + " old"
	}
	if !b.BaseTime.IsZero() {
		text += "; its base is from " + b.BaseTime.Format(time.RFC3339)
	}
	return text
}
