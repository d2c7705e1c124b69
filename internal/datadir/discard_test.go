package datadir

import (
	"os"
	"path/filepath"
	"testing"
)

func wantExists(t *testing.T, dir string, want bool, names ...string) {
	t.Helper()
	for _, name := range names {
		if Has(dir, name) != want {
			t.Errorf("%s exists: %t, want %t", name, !want, want)
		}
	}
}

func TestDiscardActsOnceForEachMarker(t *testing.T) {
	dir := t.TempDir()
	others := []string{Members, "dump.rdb", "set-aside-1/data", "data.damaged", "data/" + LostAndFound}
	for _, name := range others {
		mustSucceed(t, os.MkdirAll(filepath.Join(dir, name), 0o700))
	}
	putInBoth(t, dir, "old")
	mustSucceed(t, os.WriteFile(filepath.Join(dir, discardingName+".tmp"), nil, 0o600)) // a crash in BeginDiscard
	mustSucceed(t, FinishDiscard(dir))
	wantExists(t, dir, true, "raft/old", "data/old")

	mustSucceed(t, BeginDiscard(dir))
	mustSucceed(t, FinishDiscard(dir))
	wantExists(t, dir, false, "raft/old", "data/old")
	wantExists(t, dir, true, others...)

	putInBoth(t, dir, "new")
	mustSucceed(t, FinishDiscard(dir))
	wantExists(t, dir, true, "raft/new", "data/new")
}

// A state must not outlive its log.
func TestInterruptedDiscardContinues(t *testing.T) {
	dir := t.TempDir()
	state := filepath.Join(dir, Data)
	putInBoth(t, dir, "old")
	mustSucceed(t, BeginDiscard(dir))
	mustSucceed(t, os.Rename(state, state+".away"))
	mustSucceed(t, os.WriteFile(state, nil, 0o600))
	if FinishDiscard(dir) == nil {
		t.Error("a state that cannot be listed counts as deleted")
	}
	mustSucceed(t, os.Remove(state))
	mustSucceed(t, os.Rename(state+".away", state))
	mustSucceed(t, FinishDiscard(dir))
	wantExists(t, dir, false, "raft/old", "data/old")
}

func TestOnlyAnUnfinishedImportIsUndone(t *testing.T) {
	for _, isFinished := range []bool{true, false} {
		dir := t.TempDir()
		mustSucceed(t, BeginImport(dir))
		putInBoth(t, dir, "store-1")
		if isFinished {
			mustSucceed(t, EndImport(dir))
		}
		_, err := UndoImport(dir)
		mustSucceed(t, err)
		wantExists(t, dir, isFinished, "raft/store-1", "data/store-1")
	}
}

func TestImportBeginsOnlyWithoutFiles(t *testing.T) {
	for _, name := range []string{Raft, Data} {
		dir := t.TempDir()
		otherDisk := filepath.Join(t.TempDir(), "disk")
		mustSucceed(t, os.Symlink(otherDisk, filepath.Join(dir, name)))
		if BeginImport(dir) == nil {
			t.Errorf("an import begins while the disk of %s is missing", name)
		}
		mustSucceed(t, os.MkdirAll(filepath.Join(otherDisk, "store-1"), 0o700))
		if BeginImport(dir) == nil {
			t.Errorf("an import begins with files in %s", name)
		}
		wantExists(t, dir, false, Importing)
		mustSucceed(t, os.Rename(filepath.Join(otherDisk, "store-1"), filepath.Join(otherDisk, LostAndFound)))
		mustSucceed(t, BeginImport(dir))
	}
}

func TestUndoneImportLeavesTheLinkToAnotherDisk(t *testing.T) {
	dir := t.TempDir()
	mustSucceed(t, os.Symlink(t.TempDir(), filepath.Join(dir, Data)))
	mustSucceed(t, BeginImport(dir))
	putInBoth(t, dir, "store-1")
	_, err := UndoImport(dir)
	mustSucceed(t, err)
	wantExists(t, dir, true, Data)
	wantExists(t, dir, false, Raft, "data/store-1")
}

func TestImportIgnoresAFailedFirstStartupAndUnrelatedFiles(t *testing.T) {
	dir := t.TempDir()
	putInBoth(t, dir, "identity")
	mustSucceed(t, BeginImport(dir))
	_, err := UndoImport(dir)
	mustSucceed(t, err)
	wantExists(t, dir, true, "data/identity")
}
