package reload

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/redoubt-db/redoubt/internal/memory"
)

// This file notices the changes that only a new process of the unit can see. The socket has the
// name of the unit.

const recordSuffix = ".sha256"

// variablesOfSystemd differ between the commands of one unit.
const variablesOfSystemd = `^(MAINPID|JOURNAL_STREAM|NOTIFY_SOCKET|(SYSTEMD|LISTEN|WATCHDOG|TRIGGER|MONITOR|[A-Z]+_PRESSURE)_)`

// Record is called before the server starts, with the path of its socket.
func Record(path string) error {
	if path == "" {
		return errNoService
	}
	return os.WriteFile(path+recordSuffix, hashOfUnit(filepath.Base(path)), 0o600)
}

func hasUnitChanged(path string) bool {
	recorded, _ := os.ReadFile(path + recordSuffix) // a missing record differs
	return !bytes.Equal(recorded, hashOfUnit(filepath.Base(path)))
}

// hashOfUnit covers the environment, the limits of memory, the program and the files of a unit.
func hashOfUnit(name string) []byte {
	hash := sha256.New()
	variables := slices.DeleteFunc(os.Environ(), regexp.MustCompile(variablesOfSystemd).MatchString)
	fmt.Fprintf(hash, "%q", slices.Sorted(slices.Values(variables)))
	fmt.Fprintln(hash, memory.Limit(), memory.SoftLimit()) // systemctl set-property changes them in place
	for _, path := range append(unitFiles(name), "/proc/self/exe") {
		if info, err := os.Stat(path); err == nil {
			fmt.Fprintln(hash, path, info.Size(), info.ModTime().UnixNano())
		}
	}
	return hash.Sum(nil)
}

// unitFiles returns the places of a unit, and its drop-ins.
func unitFiles(name string) (paths []string) {
	for _, root := range []string{"/etc", "/run", "/lib", "/usr/local/lib"} {
		unit := filepath.Join(root, "systemd/system", name)
		dropIns, _ := filepath.Glob(unit + ".d/*.conf") // a unit's name has no brackets
		paths = append(append(paths, unit), dropIns...)
	}
	return paths
}
