package main

import (
	"errors"
	"flag"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/redoubt-db/redoubt/backup"
	"github.com/redoubt-db/redoubt/etcd/snapshot"
	"github.com/redoubt-db/redoubt/mvcc"
)

// This file has the tools that move data from etcd and back.

func isURL(from string) bool {
	return strings.HasPrefix(from, "http://") || strings.HasPrefix(from, "https://")
}

// dialEtcd prepares a connection to the URL of an etcd, or of a node's etcd-port.
func dialEtcd(text string, login backup.Remote) (*snapshot.Remote, error) {
	u, err := url.Parse(text)
	if err != nil || !isURL(text) || u.Port() == "" || u.User != nil || strings.Trim(u.Path, "/") != "" {
		return nil, errors.New("--from must be one URL such as http://host:2379 or https://host:2379; --user and --pass give the login")
	}
	if u.Scheme == "http" && login.TLS != nil {
		return nil, errors.New("--tls needs a URL that begins with https://")
	}
	return snapshot.Dial(u.Host, login.TLS, login.User, login.Password)
}

// importEtcd creates a data directory from a snapshot file of etcd, or from a running etcd.
func importEtcd(from, dir, passwordFile string, login backup.Remote) error {
	tool := newBackupTool()
	im := &snapshot.Import{PasswordsByUser: map[string]string{}, OnProgress: tool.Progress}
	if passwordFile != "" {
		text, err := os.ReadFile(passwordFile)
		if err != nil {
			return err
		}
		if im.PasswordsByUser, err = snapshot.ParsePasswords(string(text)); err != nil {
			return fmt.Errorf("%s: %w", passwordFile, err)
		}
	}
	if login.User != "" {
		im.PasswordsByUser[login.User] = login.Password
	}
	fill := func(store *mvcc.Store) error { return im.Fill(store, from) }
	var remote *snapshot.Remote
	if isURL(from) {
		var err error
		if remote, err = dialEtcd(from, login); err != nil {
			return err
		}
		defer remote.Close()
		fill = func(store *mvcc.Store) error {
			file := filepath.Join(dir, "etcd-snapshot.tmp")
			defer os.Remove(file)
			if err := remote.Download(file, tool.Progress); err != nil {
				return err
			}
			return im.Fill(store, file)
		}
	}
	if err := tool.Create(dir, fill); err != nil {
		return fmt.Errorf("%s: %w", from, err)
	}
	fmt.Printf("Imported revision %d of etcd into %s: %d changes of keys, compacted to revision %d; %d leases; %d users\n",
		im.Revision, dir, im.ChangeCount, im.CompactedRev, im.LeaseCount, im.UserCount)
	for _, warning := range im.Warnings {
		fmt.Println("Warning:", warning)
	}
	warnOfNewerWrites(remote, im.Revision)
	return nil
}

// warnOfNewerWrites says if the source, which may be nil, has changed since it was copied.
func warnOfNewerWrites(source *snapshot.Remote, copied uint64) {
	if source == nil {
		return
	}
	if now, err := source.Revision(); err != nil {
		fmt.Println("Warning: it is not known whether the source has changed since:", err)
	} else if now > copied {
		fmt.Printf("Warning: the source is at revision %d by now, and the copy lacks those changes; stop its clients first\n", now)
	}
}

func runExport(args []string) error {
	flags := toolFlags("export", "export --from URL --out FILE")
	from := remoteFlags(flags, "", "`URL` of a node's etcd-port, such as http://127.0.0.1:2379")
	out := flags.String("out", "", "`file` to be written for etcdutl snapshot restore; it must not exist yet")
	if err := parseFlags(flags, args); err != nil {
		return err
	}
	if err := enableTLSForHTTPS(flags); err != nil {
		return err
	}
	login, err := from()
	if err != nil {
		return err
	}
	if login.Address == "" || *out == "" {
		return errors.New("give --from and --out; see redoubt export --help")
	}
	remote, err := dialEtcd(login.Address, login)
	if err != nil {
		return err
	}
	defer remote.Close()
	report, err := remote.Export(*out, newBackupTool().Progress)
	if err != nil {
		return fmt.Errorf("export: %w", err)
	}
	fmt.Printf("Exported revision %d to %s: %d keys and %d leases, but no users; etcd continues at revision %d\n",
		report.Revision, *out, report.ChangeCount, report.LeaseCount, report.CompactedRev)
	fmt.Println("Keys with a TTL from a Redis command, such as EXPIRE, have no lease in the snapshot, and will not expire in etcd")
	warnOfNewerWrites(remote, report.Revision)
	return nil
}

// enableTLSForHTTPS sets --tls if --from is a URL that asks for it.
func enableTLSForHTTPS(flags *flag.FlagSet) error {
	if strings.HasPrefix(flags.Lookup("from").Value.String(), "https://") {
		return flags.Set("tls", "true")
	}
	return nil
}
