package main

import (
	"os"
	"path/filepath"
	"runtime/debug"

	"github.com/redoubt-db/redoubt/internal/datadir"
)

// recordPanics makes the runtime copy a panic to the data directory, where the next startup looks
// for signs of damage. It does nothing while the directory has no data. The node works without it.
func recordPanics(dir string) {
	if !datadir.HasData(dir) {
		return
	}
	if f, err := os.OpenFile(filepath.Join(dir, datadir.PanicLog), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600); err == nil {
		_ = debug.SetCrashOutput(f, debug.CrashOptions{}) // it duplicates the descriptor
		f.Close()
	}
}
