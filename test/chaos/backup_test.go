package chaos

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	redis "github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

var withBackup = flag.Bool("backup", false, "keep a continuous backup, and compare its restore with each group after each round")

func (tr *harness) backupFolder() string { return filepath.Join(tr.dir, "continuous-backup") }

// backupOptions makes the folder of the backup. Bases and retention come often, so that faults meet
// them.
func (tr *harness) backupOptions() []string {
	if !*withBackup {
		return nil
	}
	if err := os.Mkdir(tr.backupFolder(), 0o700); err != nil {
		tr.Fatal(err)
	}
	return []string{"--backup-url", tr.backupFolder(), "--backup-interval", "500ms", "--backup-base-interval", "30s",
		"--backup-retention", "60s"}
}

// compareBackup restores the current revision of this group, and compares the hashes of all keys.
func (tr *harness) compareBackup(folder string) error {
	revision, want, err := tr.awaitBackup()
	if err != nil {
		return err
	}
	info, err := tr.voters()[0].Info()
	if err != nil {
		return err
	}
	rig := &cluster.Rig{Binary: tr.rig.Binary, Dir: tr.TempDir(), Timeout: startMax}
	defer rig.Close()
	restored, err := rig.Add()
	if err != nil {
		return err
	}
	out, err := exec.Command(rig.Binary, "restore", "--from", folder, "--group", info["cluster"], "--to-revision", revision,
		"--dir", restored.Dir).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	if err := restored.Start("--history-max-age", "0"); err != nil { // the group's clock may be ahead
		return err
	}
	got, err := restored.Do("RAFT", "HASH", revision, "0", "0")
	if err == nil && got.Text != want {
		err = fmt.Errorf("revision %s is restored with the hash %s, want %s", revision, got.Text, want)
	}
	tr.Logf("%s", out)
	return err
}

// awaitBackup returns the group's current revision and the hash of its keys, once that revision can
// be restored.
func (tr *harness) awaitBackup() (revision, hash string, err error) {
	var goal map[string]string
	err = process.Until(startMax, func() error {
		leader, err := tr.rig.Leader()
		if err != nil {
			return err
		}
		reply, err := leader.Do("INFO", "persistence")
		backup := redis.InfoFields(reply.Text)
		if err != nil || backup["backup_status"] != "ok" || wholeNumber(backup["backup_last_base_time"]) == 0 {
			goal = nil // the revision may be in a gap
			return fmt.Errorf("the backup does not work: %v, %v", backup, err)
		}
		if goal == nil {
			if goal, err = leader.Revision(); err == nil {
				reply, err = leader.Do("RAFT", "HASH", goal["current"], "0", "0")
			}
			if revision, hash = goal["current"], reply.Text; err != nil {
				goal = nil
				return err
			}
		}
		if wholeNumber(backup["backup_revision"]) < wholeNumber(revision) {
			return fmt.Errorf("revision %s is not uploaded: %v", revision, backup)
		}
		return nil
	})
	return revision, hash, err
}
