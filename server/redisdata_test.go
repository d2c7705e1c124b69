package server

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/rdb"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// aof is commands as an append-only file has them, a line each.
func aof(lines ...string) string {
	var b strings.Builder
	for _, line := range lines {
		words := strings.Fields(line)
		fmt.Fprintf(&b, "*%d\r\n", len(words))
		for _, w := range words {
			fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(w), w)
		}
	}
	return b.String()
}

func TestImportOfAppendOnlyFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "appendonly.aof")
	if err := os.WriteFile(file, []byte(aof("SELECT 3", "RPUSH list a b c", "SELECT 0", "SET a 1", "INCR a")), 0o600); err != nil {
		t.Fatal(err)
	}
	w := startNode(t, "--dir", dir, "--appendonly", "yes").dial(t)
	w.Send("GET", "a")
	w.Expect("$ 2")
	w.Send("SELECT", "3")
	w.Expect("+ OK")
	w.Send("LLEN", "list")
	w.Expect(": 3")
	if _, err := os.Stat(filepath.Join(dir, datadir.Importing)); err == nil {
		t.Error("the directory is still marked, so the next start would remove what clients write")
	}
	if _, err := os.Stat(file); err != nil {
		t.Errorf("the file did not stay: %v", err)
	}
}

func TestImportChoosesBetweenDumpAndLog(t *testing.T) {
	for _, c := range []struct {
		dumpAge time.Duration
		options []string
		want    string
	}{
		{time.Hour, nil, "log"}, {0, nil, "log"}, {-time.Hour, nil, "dump"},
		{time.Hour, []string{"--appendonly", "no"}, "dump"}, {-time.Hour, []string{"--appendonly", "yes"}, "log"},
	} {
		dir, now := t.TempDir(), time.Now()
		write := func(name, text string, at time.Time) {
			path := filepath.Join(dir, name)
			err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600), os.Chtimes(path, at, at))
			if err != nil {
				t.Fatal(err)
			}
		}
		write("dump.rdb", "REDIS0003\xfe\x00\x00\x01k\x04dump\xff", now.Add(-c.dumpAge))
		write("appendonlydir/appendonly.aof.manifest", "file part seq 1 type i\n", now.Add(-24*time.Hour))
		write("appendonlydir/part", aof("SET k log"), now)
		var log talk.Log
		w := startNodeLogging(t, &log, append(c.options, "--dir", dir)...).dial(t)
		w.Send("GET", "k")
		if w.Expect("$ " + c.want); !strings.Contains(log.String(), "Importing only one") {
			t.Errorf("%+v: the log does not name the other file", c)
		}
	}
}

// TestImportDefersExpiry: a later command may extend a deadline that has passed, so redis-server
// expires no key before it has read all commands.
func TestImportDefersExpiry(t *testing.T) {
	dir := t.TempDir()
	var base bytes.Buffer
	w := rdb.NewWriter(&base, rdb.Version)
	for _, name := range []string{"kept", "ended"} {
		if err := w.Key(rdb.Key{Name: []byte(name), Deadline: 1000, Value: &rdb.Value{Type: rdb.String, String: []byte("1")}}); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	text := base.String()
	text = text[:9] + "\xfa\x08aof-base\x011" + text[9:len(text)-8] + strings.Repeat("\x00", 8) // without a checksum
	text += aof("PERSIST kept", "HSET h a 1", "PEXPIREAT h 2000", "HSET h b 2", "PERSIST h", "SET over 1 PXAT 2000")
	if err := os.WriteFile(filepath.Join(dir, "appendonly.aof"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c := startNode(t, "--dir", dir, "--appendonly", "yes").dial(t)
	c.Send("EXISTS", "kept", "ended", "over")
	c.Expect(": 1")
	c.Send("HLEN", "h")
	c.Expect(": 2")
	c.Send("SET", "new", "1")
	c.Expect("+ OK")
}

// TestImportIsForNewNodes: a program may name the same file at each start of its node. What was
// written since the first one stays.
func TestImportIsForNewNodes(t *testing.T) {
	dir, file := t.TempDir(), filepath.Join(t.TempDir(), "old.aof")
	if err := os.WriteFile(file, []byte(aof("SELECT 0", "SET a 1")), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"$ 1", "$ new"} {
		port := process.MustPort(t)
		set, _, err := conf.Load([]string{"--port", strconv.Itoa(port), "--bind", "127.0.0.1", "--dir", dir}, strings.NewReader(""))
		if err != nil {
			t.Fatal(err)
		}
		srv, err := Open(Options{Conf: set, Log: slog.New(slog.DiscardHandler), Version: "test", Import: file})
		if err != nil {
			t.Fatal(err)
		}
		w := (&groupNode{Server: srv, port: port}).dial(t)
		w.Send("GET", "a")
		w.Expect(want)
		w.Send("SET", "a", "new")
		w.Expect("+ OK")
		if err := srv.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// The data of an interrupted import is removed, and nothing else.
func TestInterruptedImportRestarts(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"raft/log", "data/CURRENT", "MEMBERS", "dump.rdb", "FORMAT"} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if undone, err := datadir.UndoImport(dir); undone || err != nil {
		t.Fatalf("without a mark: %t, %v", undone, err)
	}
	if err := datadir.WriteAtomic(filepath.Join(dir, datadir.Importing), nil); err != nil {
		t.Fatal(err)
	}
	if undone, err := datadir.UndoImport(dir); !undone || err != nil {
		t.Fatalf("with a mark: %t, %v", undone, err)
	}
	left, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, e := range left {
		names = append(names, e.Name())
	}
	if got := strings.Join(names, " "); got != "FORMAT dump.rdb" {
		t.Errorf("what is left is %q, want the format and the file of redis-server", got)
	}
}

// SAVE writes the file that a backup job copies, and the next start on an empty directory reads it.
func TestSaveWritesDump(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := startNode(t, "--dir", dir).dial(t)
	c.Want("SET a 1", "OK")
	c.Want("RPUSH l x y", "(integer) 2")
	c.Want("SAVE", "OK")
	text, err := os.ReadFile(filepath.Join(dir, "dump.rdb"))
	if err != nil {
		t.Fatal(err)
	}
	other := t.TempDir()
	if err := os.WriteFile(filepath.Join(other, "dump.rdb"), text, 0o600); err != nil {
		t.Fatal(err)
	}
	w := startNode(t, "--dir", other).dial(t)
	w.Send("GET", "a")
	w.Expect("$ 1")
	w.Send("LINDEX", "l", "1")
	w.Expect("$ y")
}
