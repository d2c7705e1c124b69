package backup

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/mvcc"
)

func TestRecoverNeverDeletesTheOldLog(t *testing.T) {
	t.Parallel()
	tool, dir := quietTool(t), t.TempDir()
	require(t, tool.Create(dir, func(*mvcc.Store) error { return nil }))
	identity := func(log string) string {
		text, err := os.ReadFile(filepath.Join(dir, log, "identity"))
		require(t, err)
		return string(text)
	}
	first := identity(datadir.Raft)
	require(t, errOf(tool.Recover(dir, 0, 0)))

	// This is the directory after a crash before the last step.
	require(t, datadir.WriteAtomic(filepath.Join(dir, datadir.Unfinished), []byte(datadir.RecoverMark)))
	unfinished := identity(datadir.Raft)
	require(t, errOf(tool.Recover(dir, 0, 0)))
	second := identity(datadir.Raft)
	if second == unfinished {
		t.Error("the log of the interrupted recovery is still used")
	}

	wantError(t, errOf(tool.Recover(dir, 0, 0)), "of an earlier recovery")
	if identity(raftBefore) != first || identity(datadir.Raft) != second {
		t.Error("a log was replaced")
	}
}
