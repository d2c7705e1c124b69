package server

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/talk"
)

func TestDataDirectoryOfEtcd(t *testing.T) {
	t.Parallel()
	open := func(dir string) error {
		set, _ := talk.Configure(t, "--dir", dir)
		srv, err := Open(Options{Conf: set, Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			return err
		}
		return srv.Close()
	}
	add := func(dir, file string) {
		path := filepath.Join(dir, file)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, file := range []string{"member/snap/db", "member/wal/0000000000000000-0000000000000000.wal", "snap/db"} {
		dir := t.TempDir()
		add(dir, file)
		if err := open(dir); err == nil || !strings.Contains(err.Error(), "data of an etcd") {
			t.Errorf("a start next to %s: %v", file, err)
		}
		if entries, _ := os.ReadDir(dir); len(entries) != 1 {
			t.Errorf("the start has left %v", entries)
		}
	}

	dir := t.TempDir()
	for _, file := range []string{"default.etcd/member/snap/db", "member/snap/db"} { // the second start finds the node's own data too
		add(dir, file)
		if err := open(dir); err != nil {
			t.Errorf("a start next to %s: %v", file, err)
		}
	}
}
