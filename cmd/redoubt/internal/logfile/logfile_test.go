package logfile

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// TestRotation performs the steps of log rotation, writes a line after each, and checks which file
// has which lines.
func TestRotation(t *testing.T) {
	dir := t.TempDir()
	name := func(file string) string { return filepath.Join(dir, file) }
	log, err := Open(name("log"), 0o640)
	if err != nil {
		t.Fatal(err)
	}
	steps := []func() error{
		func() error { return nil },
		func() error { return os.Rename(name("log"), name("renamed")) },
		func() error { return os.Rename(name("log"), name("replaced")) },
		func() error { return os.WriteFile(name("log"), []byte("by logrotate\n"), 0o600) }, // its "create"
		func() error { return os.Truncate(name("log"), 0) },                                // copytruncate
		func() error { return os.Remove(name("log")) },
		func() error { log.Reopen(); return nil },
		func() error { return os.Rename(dir, dir+".gone") }, // no new file can be created
	}
	for i, step := range steps {
		if err := step(); err != nil {
			t.Fatal(err)
		}
		if _, err := fmt.Fprintln(log, i); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Rename(dir+".gone", dir); err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{"renamed": "0\n", "replaced": "1\n", "log": "5\n6\n7\n"} {
		if b, err := os.ReadFile(name(file)); string(b) != want {
			t.Errorf("%s holds %q, %v, want %q", file, b, err, want)
		}
	}
	if info, err := os.Stat(name("log")); err != nil || info.Mode().Perm() != 0o640 {
		t.Errorf("the new log has %v, %v, want 0640", info.Mode().Perm(), err)
	}
}
