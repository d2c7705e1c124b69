package main

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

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
