package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"golang.org/x/sys/unix"
)

// A restart that the program orders itself must not undo CONFIG SET, or apply an edit of a file
// early. So the new process gets this node's directives through a pipe, since some are secrets.
// Those of the group, and the users, are in the log.
const (
	restartVariable = "REDOUBT_RESTART_FD"
	pipeWriteMax    = time.Second // nothing reads yet, so a write that does not fit would never end
)

// restarter returns a function that runs the program again under the same process ID, and returns
// only if that fails. A configuration from a pipe cannot be read again, so a supervisor has to
// restart such a server.
func restarter(args []string, set *conf.Set, publicPerm os.FileMode) func() error {
	return func() error {
		if info, err := os.Stat(set.File()); slices.Contains(args, "-") || err == nil && !info.Mode().IsRegular() {
			return errors.New("its configuration came from a pipe")
		}
		program, err := os.Executable()
		if err != nil {
			return err
		}
		fd, err := exportDirectives(set)
		if err != nil {
			return fmt.Errorf("pass on its directives: %w", err)
		}
		unix.Umask(int(0o777 &^ publicPerm))
		return syscall.Exec(program, append([]string{os.Args[0]}, args...), append(os.Environ(), fmt.Sprint(restartVariable, "=", fd)))
	}
}

// exportDirectives returns a file descriptor that stays open in the next process.
func exportDirectives(set *conf.Set) (fd int, err error) {
	values, view := map[string][]byte{}, set.View() // bytes, since a password need not be UTF-8
	for _, d := range conf.Directives() {
		if isShared := d.Scope == conf.Cluster && d.Meaning == conf.Active || d.Name == "requirepass"; !isShared {
			values[d.Name] = []byte(view.Canonical(d.Name))
		}
	}
	r, w, err := os.Pipe()
	if err != nil {
		return 0, err
	}
	defer r.Close()
	if err := errors.Join(w.SetWriteDeadline(time.Now().Add(pipeWriteMax)), json.NewEncoder(w).Encode(values), w.Close()); err != nil {
		return 0, err
	}
	return unix.Dup(int(r.Fd()))
}

// importDirectives reports whether the program has restarted itself, and if so restores the
// directives of the last process.
func importDirectives(set *conf.Set) (isRestart bool, err error) {
	fd, err := strconv.Atoi(os.Getenv(restartVariable))
	if os.Unsetenv(restartVariable); err != nil {
		return false, nil
	}
	pipe := os.NewFile(uintptr(fd), restartVariable)
	defer pipe.Close()
	var values map[string][]byte
	if err := json.NewDecoder(pipe).Decode(&values); err != nil {
		return true, err
	}
	var changes [][2]string
	for _, d := range conf.Directives() {
		if value, ok := values[d.Name]; ok && string(value) != set.View().Canonical(d.Name) {
			changes = append(changes, [2]string{d.Name, string(value)})
		}
	}
	return true, set.Adopt(changes)
}
