package datadir

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestRestrictPermissions: files that an older version left accessible to others are restricted,
// even through a symlink, and nothing else is touched.
func TestRestrictPermissions(t *testing.T) {
	dir, disk := t.TempDir(), t.TempDir()
	make := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	make(os.Chmod(dir, 0o755))
	make(os.MkdirAll(filepath.Join(disk, "raft", "host"), 0o755))
	make(os.Symlink(filepath.Join(disk, "raft"), filepath.Join(dir, Raft)))
	make(os.Mkdir(filepath.Join(dir, Data), 0o750))
	for _, name := range []string{"FORMAT", "data/000001.sst", "raft/host/log", "foreign"} {
		make(os.WriteFile(filepath.Join(dir, name), nil, 0o644))
	}
	make(RestrictPermissions(dir))
	for name, want := range map[string]fs.FileMode{".": 0o755, "foreign": 0o644, "FORMAT": 0o600, "data": 0o700, "data/000001.sst": 0o600,
		"raft": 0o700, "raft/host": 0o700, "raft/host/log": 0o600} {
		info, err := os.Stat(filepath.Join(dir, name))
		if err != nil || info.Mode().Perm() != want {
			t.Errorf("%s has %v, %v, want %v", name, info.Mode().Perm(), err, want)
		}
	}
}

// TestFoldersThatCannotBeSynced: the error says what is wrong with such a file system, of which
// /proc is one.
func TestFoldersThatCannotBeSynced(t *testing.T) {
	if _, err := os.Stat("/proc/self"); err != nil {
		t.Skip("there is no /proc: ", err)
	}
	if err := Sync("/proc/self"); err == nil || !strings.Contains(err.Error(), "cannot sync folders") {
		t.Errorf("Sync(/proc/self) = %v", err)
	}
	if err := Sync(t.TempDir()); err != nil {
		t.Error(err)
	}
}
