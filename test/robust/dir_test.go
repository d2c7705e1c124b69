package robust

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// used makes a directory with data: flushed rows, and a log with later writes.
func used(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	srv := start(t, dir)
	c := talk.Dial(t, srv.Addr)
	for i := range 200 {
		c.Append("SET", fmt.Sprint("k", i), strings.Repeat("x", 2000))
	}
	if err := c.Flush(); err != nil {
		t.Fatal(err)
	}
	for range 200 {
		if r, err := c.Read(); err != nil || r.Text != "OK" {
			t.Fatal(r, err)
		}
	}
	if err := srv.Stop(stopMax); err != nil {
		t.Fatal(err)
	}
	srv = start(t, dir)
	talk.Dial(t, srv.Addr).Want("SET last 1", "OK")
	srv.Kill()
	return dir
}

// TestDirectoryTakenAway removes or replaces the directory of a running node. The node ends, since
// the writes that it acknowledges would be lost.
func TestDirectoryTakenAway(t *testing.T) {
	t.Parallel()
	for name, take := range map[string]func(dir string) error{
		"removed": os.RemoveAll,
		"moved":   func(dir string) error { return os.Rename(dir, dir+".old") },
		"replaced": func(dir string) error {
			return errors.Join(os.Rename(dir, dir+".old"), os.CopyFS(dir, os.DirFS(dir+".old")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "data")
			if err := os.Mkdir(dir, 0o750); err != nil {
				t.Fatal(err)
			}
			srv := start(t, dir)
			talk.Dial(t, srv.Addr).Want("SET a 1", "OK")
			if err := take(dir); err != nil {
				t.Fatal(err)
			}
			select {
			case <-srv.Done():
			case <-time.After(startMax):
				t.Fatal("the node goes on")
			}
			if log := srv.Tail(); !strings.Contains(log, "no longer exists") {
				t.Errorf("its log ends with %s", log)
			}
		})
	}
}

func copied(t *testing.T, dir string) string {
	t.Helper()
	to := filepath.Join(t.TempDir(), "copy")
	if err := os.CopyFS(to, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	return to
}

// TestAnotherNameAndPort starts a directory under another host name, port, Raft port and address.
func TestAnotherNameAndPort(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	srv := start(t, dir)
	talk.Dial(t, srv.Addr).Want("INCR starts", "(integer) 1")
	srv.Kill()
	srv = start(t, dir, "--raft-port", fmt.Sprint(process.MustPort(t)), "--bind", "127.0.0.1 127.0.0.2")
	talk.Dial(t, srv.Addr).Want("INCR starts", "(integer) 2")
	talk.Dial(t, fmt.Sprint("127.0.0.2:", srv.Port)).Want("INCR starts", "(integer) 3")
	srv.Kill()
	elsewhere := make(chan struct{})
	go func() {
		defer close(elsewhere)
		runtime.LockOSThread() // never unlocked: the thread ends with its name
		if err := renameHost("elsewhere"); err != nil {
			t.Logf("not allowed to change the host name: %v", err)
			return
		}
		var err error
		if srv, err = process.Start(command(), srv.Port, dir, startMax); err != nil {
			t.Error(err)
		}
	}()
	<-elsewhere
	defer srv.Kill()
	if !t.Failed() && alive(srv) {
		talk.Dial(t, srv.Addr).Want("INCR starts", "(integer) 4")
	}
}

func alive(srv *process.Server) bool {
	select {
	case <-srv.Done():
		return false
	default:
		return true
	}
}

// TestDirectoryRefusals: a directory that cannot be opened is refused with advice.
func TestDirectoryRefusals(t *testing.T) {
	t.Parallel()
	whole := used(t)
	t.Run("in use", func(t *testing.T) {
		dir := copied(t, whole)
		start(t, dir)
		if said := refused(t, dir); !strings.Contains(lastLine(said), "in use by another process; stop that one") {
			t.Error(lastLine(said))
		}
	})
	for _, c := range []struct {
		name   string
		damage func(dir string)
		want   string
	}{
		{"newer format", func(dir string) { overwrite(t, dir, "FORMAT", "999\n") }, "start a newer redoubt"},
		{"no format number", func(dir string) { overwrite(t, dir, "FORMAT", "???\n") }, "restore it from a backup"},
		{"empty format", func(dir string) { overwrite(t, dir, "FORMAT", "") }, "restore it from a backup"},
		{"newer identity", func(dir string) { overwrite(t, dir, "raft/identity", "redoubt-node 9\n") }, "newer version"},
		{"damaged identity", func(dir string) { overwrite(t, dir, "raft/identity", "\x00\x01") }, "damaged"},
		{"no log", func(dir string) { remove(t, filepath.Join(dir, "raft")) }, "is new; check the disk"},
		{"data is a file", func(dir string) { remove(t, filepath.Join(dir, "data")); overwrite(t, dir, "data", "x") }, "data"},
		{"damaged current store", func(dir string) { overwrite(t, dir, "data/CURRENT", "store-77\n") }, "restore it from a backup"},
		{"no rows", func(dir string) { eachFile(t, dir, "data", ".sst", func(p string) { remove(t, p) }) }, "restore"},
		{"cut rows", func(dir string) { eachFile(t, dir, "data", ".sst", truncate) }, "restore"},
		{"spoilt rows", func(dir string) { eachFile(t, dir, "data", ".sst", corrupt) }, "restore"},
		{"spoilt manifest", func(dir string) { eachFile(t, dir, "data", "MANIFEST-", corrupt) }, "restore"},
		{"spoilt log", func(dir string) { eachFile(t, dir, "raft", ".raftlog", corrupt) }, "restore"},
		{"no files of the log", func(dir string) { eachFile(t, dir, "raft", ".raftlog", func(p string) { remove(t, p) }) }, "restore"},
		{"a byte of the log", func(dir string) {
			eachFile(t, dir, "raft", "1.raftlog", func(p string) { flip(t, p, 3000) })
		}, "holds other bytes"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := copied(t, whole)
			c.damage(dir)
			if said := refused(t, dir); !strings.Contains(lastLine(said), c.want) {
				t.Errorf("the last line is %q, want it to say %q", lastLine(said), c.want)
			}
		})
	}
}

// TestRedundantFilesAreRebuilt: files whose content is stored elsewhere too can be damaged without
// harm.
func TestRedundantFilesAreRebuilt(t *testing.T) {
	t.Parallel()
	whole := used(t)
	for name, damage := range map[string]func(path string){
		"data/store-1/LOCK": corrupt, "ballast": truncate, "raft/LOCK": truncate, "raft/NODEHOST.ID": corrupt,
	} {
		for how, damage := range map[string]func(path string){"damaged": damage, "gone": func(p string) {
			remove(t, p)
		}, "empty": func(p string) { overwrite(t, "", p, "") }} {
			t.Run(name+" is "+how, func(t *testing.T) {
				dir := copied(t, whole)
				damage(filepath.Join(dir, name))
				talk.Dial(t, start(t, dir).Addr).Want("GET last", `"1"`)
			})
		}
	}
}

func overwrite(t *testing.T, dir, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// eachFile damages all files below a folder whose name begins or ends with affix.
func eachFile(t *testing.T, dir, under, affix string, damage func(path string)) {
	t.Helper()
	found := 0
	err := filepath.WalkDir(filepath.Join(dir, under), func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() && (strings.HasPrefix(d.Name(), affix) || strings.HasSuffix(d.Name(), affix)) {
			found++
			damage(path)
		}
		return err
	})
	if err != nil || found == 0 {
		t.Fatalf("%d files of %s in %s: %v", found, affix, under, err)
	}
}

func truncate(path string) {
	if info, err := os.Stat(path); err == nil {
		os.Truncate(path, info.Size()/2)
	}
}

func corrupt(path string) {
	b, err := os.ReadFile(path)
	if err != nil {
		return
	}
	for i := range b {
		if i%3 == 0 {
			b[i] ^= 0x5a
		}
	}
	os.WriteFile(path, b, 0o600)
}

func flip(t *testing.T, path string, at int) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil || len(b) <= at {
		t.Fatalf("%s has %d bytes: %v", path, len(b), err)
	}
	b[at] ^= 1
	overwrite(t, filepath.Dir(path), filepath.Base(path), string(b))
}

// TestDataFromTheLog: if the log is complete, the state can be rebuilt from it.
func TestDataFromTheLog(t *testing.T) {
	t.Parallel()
	dir := used(t)
	remove(t, filepath.Join(dir, "data"))
	c := talk.Dial(t, start(t, dir).Addr)
	c.Want("DBSIZE", "(integer) 201")
	c.Want("GET last", `"1"`)
}

// TestNoPermission: for a directory that cannot be written, the error names the remedy.
func TestNoPermission(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	srv, err := process.Launch(binary+" --port {port} --dir "+file, process.MustPort(t), filepath.Dir(file))
	if err != nil {
		t.Fatal(err)
	}
	defer srv.Kill()
	if err := srv.WaitReady(startMax); err == nil || !strings.Contains(srv.Tail(), "name another with --dir") {
		t.Errorf("a file for a directory: %v", err)
	}
}
