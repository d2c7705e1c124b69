package main

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/backup"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/fromredis/redisdir"
	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/server"
)

const (
	importDialMax = 10 * time.Second
	importReport  = 5 * time.Second // between two reports of progress
)

func runImport(args []string) error {
	flags := toolFlags("import", "import --from FILE (--to HOST:PORT | --dir NEW)")
	file := flags.String("from", "", "an RDB `file`, an append-only file, or the folder of one")
	dir := flags.String("dir", "", "data `directory` to be made; it must hold no data yet")
	to := remoteFlagsAs(flags, "to", "", "client `address` of a running node; keys of the same names are replaced")
	renames := redisdir.Renames{}
	flags.Func("rename-command", "a command that the old server had renamed, as `USUAL=RENAMED`; may be repeated", func(pair string) error {
		usual, renamed, ok := strings.Cut(pair, "=")
		if !ok {
			return errors.New("it has no =")
		}
		renames.Add(usual, renamed)
		return nil
	})
	if err := parse(flags, args); err != nil {
		return err
	}
	remote, err := to()
	if err != nil {
		return err
	}
	if *file == "" || (remote.Address == "") == (*dir == "") {
		return errors.New("give --from, and either --to or --dir; see redoubt import --help")
	}
	if *dir != "" {
		err = importInto(*dir, *file, renames)
	} else {
		err = importTo(remote, *file, renames)
	}
	if err != nil {
		return fmt.Errorf("import: %w", err)
	}
	return nil
}

// importTo sends the data to a running node as a client does.
func importTo(remote backup.Remote, file string, renames redisdir.Renames) error {
	source, err := redisdir.At(file)
	if err != nil {
		return err
	}
	source.Renames = renames
	pipe, err := dialShards(remote)
	if err != nil {
		return err
	}
	defer pipe.Close()
	db, said, began := 0, time.Now(), time.Now()
	report, err := source.Read(time.Now().UnixMilli(), func(r redisdir.Report) {
		if time.Since(said) >= importReport {
			said = time.Now()
			fmt.Fprintf(os.Stderr, "%d MB read, %d keys, %d commands\n", r.Bytes>>20, r.Keys, r.Commands)
		}
	}, func(c redisdir.Command) error {
		if c.DB != db {
			db = c.DB
			if err := pipe.Send("SELECT", [][]byte{[]byte("SELECT"), fmt.Append(nil, db)}); err != nil {
				return err
			}
		}
		return pipe.Send(fmt.Sprintf("%.40q of %.100q", c.Args[0], c.Args[min(1, len(c.Args)-1)]), c.Args)
	})
	if err = errors.Join(err, pipe.Wait()); err != nil {
		return err
	}
	fmt.Printf("Imported %d keys, %d commands and %d functions in %s; %d keys had expired\n",
		report.Keys-report.Expired-report.Passed, report.Commands, report.Functions, time.Since(began).Round(time.Millisecond), report.Expired)
	if report.Passed > 0 {
		fmt.Printf("%d values of modules were passed over, among them those of %.200q\n", report.Passed, report.Modules)
	}
	if report.CutOff != "" {
		fmt.Printf("The file ends in the middle of a command: %s\n", report.CutOff)
	}
	return nil
}

// importInto has a node begin with the file, as a first start does that finds it in its directory. If it is interrupted, the next start there begins
// with an empty directory.
func importInto(dir, file string, renames redisdir.Renames) error {
	if datadir.Holds(dir) {
		return fmt.Errorf("%s holds data already; start its server and use --to", dir)
	}
	door, err := os.MkdirTemp("", "redoubt-import-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(door)
	port, err := freePort()
	if err != nil {
		return err
	}
	args := []string{"--dir", dir, "--port", "0", "--raft-port", port, "--unixsocket", filepath.Join(door, "socket"), "--unixsocketperm", "600", "--ballast-size", "0"}
	for renamed, usual := range renames {
		args = append(args, "--rename-command", usual, renamed)
	}
	set, _, err := conf.Load(args, strings.NewReader(""))
	if err != nil {
		return err
	}
	srv, err := server.Open(server.Options{Conf: set, Log: slog.New(slog.NewTextHandler(os.Stderr, nil)), Version: version, Import: file})
	if err != nil {
		return err
	}
	return srv.Close()
}

// freePort returns a port on the loopback interface on which nobody listens. A node needs one for other members, even if there are none.
func freePort() (string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	_, port, err := net.SplitHostPort(l.Addr().String())
	return port, errors.Join(err, l.Close())
}
