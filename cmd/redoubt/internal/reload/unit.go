package reload

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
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
	fmt.Fprintln(hash, memoryLimits()) // systemctl set-property changes them in place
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

// memoryLimits returns the limits of the unit's cgroup and of its slices. The machine's own memory
// is left out, since a hypervisor may change that at any time.
func memoryLimits() (limits []string) {
	text, _ := os.ReadFile("/proc/self/cgroup") // without cgroups there are no limits
	_, group, _ := strings.Cut(strings.TrimSpace(string(text)), "0::")
	for ; len(group) > 1; group = filepath.Dir(group) {
		for _, name := range []string{"memory.max", "memory.high"} {
			limit, _ := os.ReadFile(filepath.Join("/sys/fs/cgroup", group, name))
			limits = append(limits, string(limit))
		}
	}
	return limits
}
