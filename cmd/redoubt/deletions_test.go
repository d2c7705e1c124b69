package main

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/redoubt-db/redoubt/backup"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

func TestFailedBackupOfShardsRemovesOnlyItsOwnFolder(t *testing.T) {
	t.Parallel()
	first, _ := startTwoShards(t, 0)
	from := backup.Remote{Address: first.addr}
	complete, failed := filepath.Join(t.TempDir(), "complete"), filepath.Join(t.TempDir(), "failed")
	process.Eventually(t, func() error { return backupAll(from, complete) })

	first.Want("ACL SETUSER default -backup", "OK")
	for folder, want := range map[string]string{complete: "exists", failed: "NOPERM"} {
		awaitTexts(t, func() string { return fmt.Sprint(backupAll(from, folder)) }, want)
	}
	if _, err := backup.Check(filepath.Join(complete, "shard-1.backup")); err != nil {
		t.Errorf("the earlier backup: %v", err)
	}
	if _, err := os.Stat(failed); err == nil {
		t.Error("an incomplete backup leaves its folder")
	}
}
