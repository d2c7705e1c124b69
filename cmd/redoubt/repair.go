package main

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/server"
	"golang.org/x/sys/unix"
)

const repairUsage = `Usage: redoubt repair [/path/to/redis.conf] [--dir DIR] [--directive value ...]

Sets the files of a stopped member aside, if its group commits an entry without it. At its next
start, the member copies the data from the group. Give the arguments with which the member runs:
they name its directory, and the password and certificates for the other members.
`

func runRepair(args []string) error {
	if len(args) == 0 {
		return errors.New("give the member's configuration file or --dir; see redoubt repair --help")
	}
	if slices.Contains(args, "--help") || slices.Contains(args, "-h") {
		fmt.Print(repairUsage)
		return nil
	}
	set, _, err := conf.Load(args, os.Stdin)
	if err != nil {
		return err
	}
	dir := set.String("dir")
	var file unix.Stat_t
	if unix.Stat(filepath.Join(dir, datadir.Members), &file) == nil && file.Uid != 0 && os.Geteuid() == 0 {
		return fmt.Errorf("repair: run it as the owner of %s, for example with sudo -u '#%d': the server could not read root's files",
			dir, file.Uid)
	}
	if err := server.Repair(server.Options{Conf: set, Log: slog.New(slog.NewTextHandler(os.Stderr, nil))}); err != nil {
		return fmt.Errorf("repair: %w", err)
	}
	fmt.Printf("The files in %s are set aside. Start the member: it copies the data from its group, and then votes again\n", dir)
	return nil
}

// restarter returns a function that runs the program again under the same process ID, and returns
// only if that fails. A configuration from a pipe cannot be read again, so a supervisor has to
// restart such a server.
func restarter(args []string, set *conf.Set, publicPerm os.FileMode) func() error {
	initial := set.View()
	return func() error {
		args := slices.Clone(args)
		for _, name := range []string{"auto-repair", "resume-after-data-loss", "replace-lost-voters"} {
			if value := set.View().Canonical(name); value != initial.Canonical(name) { // CONFIG SET may be the cause of the restart
				args = append(args, "--"+name, value)
			}
		}
		if info, err := os.Stat(set.File()); slices.Contains(args, "-") || err == nil && !info.Mode().IsRegular() {
			return errors.New("its configuration came from a pipe")
		}
		program, err := os.Executable()
		if err != nil {
			return err
		}
		unix.Umask(int(0o777 &^ publicPerm))
		return syscall.Exec(program, append([]string{os.Args[0]}, args...), os.Environ())
	}
}
