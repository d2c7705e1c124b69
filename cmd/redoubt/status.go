package main

import (
	"errors"
	"flag"
	"fmt"
	"os"

	"github.com/redoubt-db/redoubt/backup"
	"github.com/redoubt-db/redoubt/cmd/redoubt/internal/status"
	"github.com/redoubt-db/redoubt/internal/health"
)

// remoteFlags adds the flags with which a tool reaches a running node. After they are parsed, from
// returns their values.
func remoteFlags(flags *flag.FlagSet, address, what string) (from func() (backup.Remote, error)) {
	return remoteFlagsAs(flags, "from", address, what)
}

// remoteFlagsAs is remoteFlags with another name for --from.
func remoteFlagsAs(flags *flag.FlagSet, name, address, what string) (from func() (backup.Remote, error)) {
	var r backup.Remote
	flags.StringVar(&r.Address, name, address, what)
	flags.StringVar(&r.User, "user", "", "`name` of the user; none is the default one")
	flags.StringVar(&r.Password, "pass", "", "`password`; the variable REDISCLI_AUTH is safer, as nobody else sees it")
	secure := flags.Bool("tls", false, "use TLS")
	ca := flags.String("cacert", "", "`file` of the certificates to trust")
	cert := flags.String("cert", "", "`file` of the client's certificate")
	key := flags.String("key", "", "`file` of its key")
	return func() (backup.Remote, error) {
		if r.Password == "" {
			r.Password = os.Getenv("REDISCLI_AUTH")
		}
		if !*secure {
			return r, nil
		}
		var err error
		r.TLS, err = tlsConfig(*ca, *cert, *key)
		return r, err
	}
}

// errNotServing makes the program exit with code 1, after the table that shows the reason.
var errNotServing = errors.New("the group does not serve all reads and writes now")

func runStatus(args []string) error {
	flags := toolFlags("status", "status [--from HOST:PORT] [--json]")
	asJSON := flags.Bool("json", false, "print JSON, whose fields are stable")
	from := remoteFlags(flags, "127.0.0.1:6379", "client `address` of any member of the group")
	if err := parseFlags(flags, args); err != nil {
		return err
	}
	remote, err := from()
	if err != nil {
		return err
	}
	group, err := status.Query(remote)
	if errors.Is(err, status.ErrJoining) || errors.Is(err, status.ErrWaiting) {
		return fmt.Errorf("status: %w", err)
	}
	if err != nil {
		return fmt.Errorf("status: %w; --from names a node that runs, REDISCLI_AUTH its password", err)
	}
	write := group.Write
	if *asJSON {
		write = group.WriteJSON
	}
	if err := write(os.Stdout); err != nil {
		return err
	}
	if group.Summary().Severity == health.Outage {
		return errNotServing
	}
	return nil
}

func runCheck(args []string) error {
	flags := toolFlags("check", "check FILE\n       redoubt check [--group ID] [--credentials-file FILE] [--identity-file FILE] URL")
	var continuous backup.Continuous
	storeFlags(flags, &continuous)
	if err := parseLeadingFlags(flags, args); err != nil {
		return err
	}
	if flags.NArg() != 1 {
		return errors.New("check: name one file that redoubt backup wrote, or the URL of a continuous backup after all options")
	}
	if url, ok := continuousURL(flags.Arg(0)); ok {
		continuous.URL = url
		return checkContinuous(continuous)
	}
	h, err := backup.Check(flags.Arg(0))
	if err != nil {
		return fmt.Errorf("check: %w", err)
	}
	fmt.Printf("%s is whole: revision %d of cluster %016x, content %016x\n", flags.Arg(0), h.Revision, h.Cluster, h.Content)
	printStaleMark(os.Stdout, h)
	return nil
}
