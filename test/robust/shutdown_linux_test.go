package robust

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// startWithFullStoreDisk starts a node whose log is on a disk with free space, and whose state is
// on a full one. Some acknowledged writes are only in the log.
func startWithFullStoreDisk(t *testing.T, more ...string) (dir, data string, srv *process.Server) {
	t.Helper()
	dir = smallDisk(t, "900m")
	data = filepath.Join(dir, "data")
	if err := os.Mkdir(data, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount("tmpfs", data, "tmpfs", 0, "size=8m"); err != nil {
		t.Fatal(err)
	}
	srv = start(t, dir, more...)
	talk.Dial(t, srv.Addr).MustDo(t, "SET", "a", strings.Repeat("x", 100<<10))
	os.WriteFile(filepath.Join(data, "filler"), make([]byte, free(t, data)), 0o600) // no byte is left
	return dir, data, srv
}

// TestExitsWithoutStore: a node that cannot flush its state exits as quickly as others, and reports
// that. It loses nothing, since the log has everything.
func TestExitsWithoutStore(t *testing.T) {
	for name, ask := range map[string]func(srv *process.Server){
		"SIGTERM":  func(srv *process.Server) { syscall.Kill(srv.Pid, syscall.SIGTERM) },
		"SHUTDOWN": func(srv *process.Server) { send(raw(t, srv.Addr), bulk("SHUTDOWN")) },
		"saving": func(srv *process.Server) { // the flush that hangs began before the end
			send(raw(t, srv.Addr), bulk("BGSAVE"))
			process.Await(t, "a save that fails", func() bool { return strings.Contains(srv.Tail(), "the store could not write") })
			syscall.Kill(srv.Pid, syscall.SIGTERM)
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir, data, srv := startWithFullStoreDisk(t)
			began := time.Now()
			ask(srv)
			select {
			case <-srv.Done():
			case <-time.After(replyMax):
				t.Fatalf("still there after %s\n%s", replyMax, srv.Tail())
			}
			if took := time.Since(began); took > stopMax {
				t.Errorf("ended after %s, want %s", took, stopMax)
			}
			if err := srv.Stop(stopMax); err == nil || !strings.Contains(err.Error(), "exit status 1") {
				t.Errorf("ended with %v, want exit status 1", err)
			}
			if last := lastLine(srv.Tail()); !strings.Contains(last, "nothing acknowledged is lost") {
				t.Errorf("the last line is %q", last)
			}
			remove(t, filepath.Join(data, "filler"))
			talk.Dial(t, start(t, dir).Addr).Want("STRLEN a", "(integer) 102400")
		})
	}
}

// TestSignalAfterShutdown: a second request to end takes effect at once, whether the first was
// SHUTDOWN or a signal. The first one alone would take an hour.
func TestSignalAfterShutdown(t *testing.T) {
	srv := start(t, t.TempDir(), "--shutdown-delay", "3600")
	send(raw(t, srv.Addr), bulk("SHUTDOWN"))
	process.Await(t, "the shutdown begins", func() bool { return strings.Contains(srv.Tail(), "until shutdown-delay is over") })
	syscall.Kill(srv.Pid, syscall.SIGTERM)
	select {
	case <-srv.Done():
	case <-time.After(replyMax):
		t.Fatalf("still there after %s\n%s", replyMax, srv.Tail())
	}
	if strings.Contains(srv.Tail(), "Shutting down: ") {
		t.Errorf("it went on with the first request:\n%s", srv.Tail())
	}
}

// TestNoSpaceForStore: a first startup on a disk without space for the state fails with an error
// that says so.
func TestNoSpaceForStore(t *testing.T) {
	dir := smallDisk(t, "900m")
	data := filepath.Join(dir, "data")
	if err := os.Mkdir(data, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount("tmpfs", data, "tmpfs", 0, "size=12k"); err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(data, unix.MNT_DETACH)
	if said := lastLine(refused(t, dir)); !strings.Contains(said, "the disk is full") {
		t.Errorf("the last line is %q", said)
	}
}

// TestToolsOnFullDisk: restore and recover exit if there is no space, and can be run again.
func TestToolsOnFullDisk(t *testing.T) {
	dir, small := t.TempDir(), smallDisk(t, "1m")
	srv := start(t, dir)
	c := talk.Dial(t, srv.Addr)
	random := rand.NewChaCha8([32]byte{})
	for i := range 50 {
		value := make([]byte, 50<<10) // which cannot be compressed
		random.Read(value)
		c.MustDo(t, "SET", fmt.Sprint("k", i), string(value))
	}
	file := filepath.Join(t.TempDir(), "backup")
	tool := func(args ...string) (said string, err error) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), startMax)
		defer cancel()
		out, err := exec.CommandContext(ctx, binary, args...).CombinedOutput()
		return string(out), err
	}
	if said, err := tool("backup", "--from", srv.Addr, "--out", file); err != nil {
		t.Fatal(said, err)
	}
	fresh := filepath.Join(small, "new")
	if said, err := tool("restore", "--from", file, "--dir", fresh); err == nil || !strings.Contains(said, "cannot write to the disk") &&
		!strings.Contains(said, "no space left") {
		t.Errorf("restore: %s (%v)", said, err)
	}
	resize(t, small, "900m")
	if said, err := tool("restore", "--from", file, "--dir", fresh); err != nil {
		t.Errorf("restore again: %s (%v)", said, err)
	}
	talk.Dial(t, start(t, fresh).Addr).Want("DBSIZE", "(integer) 50")
}
