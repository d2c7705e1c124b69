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
	r, w, err := os.Pipe()
	if err != nil {
		return 0, err
	}
	defer r.Close()
	values := set.ForRestart()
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
	return true, set.AdoptAfterRestart(values)
}
