package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestIntactFilesSurviveCrashesAndRepetition(t *testing.T) {
	dir, parts := t.TempDir(), []string{Raft, Data}
	for moved := range len(parts) + 1 { // before the crash
		err := errors.Join(os.MkdirAll(dir+"/raft/x", 0o700), os.MkdirAll(dir+"/data/x", 0o700), CheckMovable(dir), BeginMoveIntact(dir, 7))
		name, _ := os.ReadFile(filepath.Join(dir, settingAsideName))
		target := filepath.Join(dir, string(name))
		for _, part := range parts[:moved] {
			err = errors.Join(err, os.MkdirAll(target, 0o700), os.Rename(filepath.Join(dir, part), filepath.Join(target, part)))
		}
		err = errors.Join(err, FinishDiscard(dir))
		if err != nil || HasFiles(dir) || !Has(target, "raft/x") || !Has(target, "data/x") || len(IntactCopies(dir)) != moved+1 {
			t.Errorf("after a crash with %d folders moved: %v, copies %v", moved, err, IntactCopies(dir))
		}
	}
	if err := errors.Join(os.Mkdir(dir+"/raft", 0o700), os.Symlink(t.TempDir(), dir+"/data")); err != nil || CheckMovable(dir) == nil {
		t.Errorf("a link counts as movable: %v", err)
	}
}
