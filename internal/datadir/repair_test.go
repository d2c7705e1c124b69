package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func mustSucceed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// putInBoth creates a file in the folders of the log and of the state.
func putInBoth(t *testing.T, dir, file string) {
	t.Helper()
	for _, name := range []string{Raft, Data} {
		mustSucceed(t, os.MkdirAll(filepath.Join(dir, name), 0o700), os.WriteFile(filepath.Join(dir, name, file), []byte("123"), 0o600))
	}
}

func TestSetAsideSurvivesACrashAtEachStep(t *testing.T) {
	for completed := range len(setAsideSteps("")) + 1 {
		t.Run(fmt.Sprint(completed), func(t *testing.T) {
			dir, otherDisk := t.TempDir(), filepath.Join(t.TempDir(), "log")
			mustSucceed(t, os.Mkdir(otherDisk, 0o700), os.Symlink(otherDisk, filepath.Join(dir, Raft)))
			mustSucceed(t, os.WriteFile(filepath.Join(dir, Members), nil, 0o600))
			putInBoth(t, dir, "first")
			mustSucceed(t, SetAside(dir, Repair{Time: time.Now(), OldNodeID: 1}))
			putInBoth(t, dir, "second")
			mustSucceed(t, os.WriteFile(filepath.Join(dir, formatName), []byte("x"), 0o600))

			mustSucceed(t, beginSetAside(dir, Repair{Time: time.Now(), OldNodeID: 2}))
			for _, step := range setAsideSteps(dir)[:completed] {
				mustSucceed(t, step())
			}
			mustSucceed(t, FinishSetAside(dir), Check(dir), CheckDamage(dir))

			if empty, err := Empty(filepath.Join(dir, Raft)); !empty || exists(filepath.Join(dir, Data)) {
				t.Errorf("the log or the state is still in use: %v", err)
			}
			state, bytes := DamagedState(dir)
			for _, folder := range []string{otherDisk + damagedCopySuffix, state} {
				if files, err := os.ReadDir(folder); len(files) != 1 || files[0].Name() != "second" {
					t.Errorf("%s has %v, %v; want only the file of the second repair", folder, files, err)
				}
			}
			if r := LastRepair(dir); r == nil || r.OldNodeID != 2 || bytes != 3 {
				t.Errorf("the last repair is %+v, with %d bytes", r, bytes)
			}

			putInBoth(t, dir, "third")
			mustSucceed(t, FinishSetAside(dir), ForgetRepair(dir))
			if LastRepair(dir) != nil || exists(state) || !exists(filepath.Join(dir, Data, "third")) {
				t.Error("the repair is not forgotten, or the new state is gone")
			}
		})
	}
}

func TestRepairWithoutAGroupIsNotFinished(t *testing.T) {
	dir := t.TempDir()
	putInBoth(t, dir, "file")
	mustSucceed(t, beginSetAside(dir, Repair{}))
	if err := FinishSetAside(dir); err == nil || !exists(filepath.Join(dir, Raft, "file")) {
		t.Errorf("FinishSetAside = %v, want a refusal", err)
	}
}

func TestUnmountedDiskIsNotRepaired(t *testing.T) {
	dir := t.TempDir()
	mustSucceed(t, os.Symlink(filepath.Join(t.TempDir(), "log"), filepath.Join(dir, Raft)))
	if err := SetAside(dir, Repair{}); err == nil || exists(filepath.Join(dir, repairingName)) {
		t.Errorf("SetAside = %v, want a refusal", err)
	}
}

func TestDamagedRecordStillCountsAsARepair(t *testing.T) {
	dir := t.TempDir()
	mustSucceed(t, os.WriteFile(filepath.Join(dir, repairedName), []byte(`{"old_node":7,"ti`), 0o600))
	if r := LastRepair(dir); r == nil || r.Time.IsZero() || r.OldNodeID != 0 {
		t.Errorf("LastRepair = %+v", r)
	}
}
