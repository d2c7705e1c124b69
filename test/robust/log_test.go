package robust

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// TestLogReaderEnds: if the program that reads the log ends, the server keeps running without a
// log.
func TestLogReaderEnds(t *testing.T) {
	t.Parallel()
	port, dir := process.MustPort(t), t.TempDir()
	log, out, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(binary, "--port", fmt.Sprint(port), "--dir", dir)
	cmd.Stdout, cmd.Stderr = out, out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Process.Kill()
	out.Close()
	process.Await(t, "serving", func() bool {
		c, err := wire.Dial("127.0.0.1:"+fmt.Sprint(port), time.Second)
		if err != nil {
			return false
		}
		defer c.Close()
		r, err := c.Do("PING")
		return err == nil && r.Text == "PONG"
	})
	log.Close()
	c := talk.Dial(t, "127.0.0.1:"+fmt.Sprint(port))
	c.Want("SET a 1", "OK")
	c.Append("SHUTDOWN") // writes to the log
	if err := c.Flush(); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Errorf("after SHUTDOWN: %v, want exit code 0", err)
	}
}

// TestRotation: after the log file was renamed, the log continues in a new file. It does so with
// and without the signals that rules of logrotate send, and no signal ends the server.
func TestRotation(t *testing.T) {
	t.Parallel()
	name := filepath.Join(t.TempDir(), "log")
	port := process.MustPort(t)
	cmd := exec.Command(binary, "--port", fmt.Sprint(port), "--dir", t.TempDir(), "--logfile", name)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Process.Kill()
	exists := func() bool { _, err := os.Stat(name); return err == nil }
	process.Await(t, "serving", func() bool {
		b, err := os.ReadFile(name)
		return err == nil && strings.Contains(string(b), "Ready to accept connections")
	})
	for _, sig := range []os.Signal{syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2} {
		if err := os.Rename(name, name+".1"); err != nil {
			t.Fatal(err)
		}
		if err := cmd.Process.Signal(sig); err != nil {
			t.Fatal(err)
		}
		process.Await(t, "a new log after "+sig.String(), exists)
	}
	if err := os.Rename(name, name+".1"); err != nil {
		t.Fatal(err)
	}
	address := fmt.Sprint("127.0.0.1:", port)
	// writes to the log
	talk.Dial(t, address).Want("AUTH nobody guess", "(error) WRONGPASS invalid username-password pair or user is disabled.")
	process.Await(t, "the wrong password in the new log", func() bool {
		b, err := os.ReadFile(name)
		return err == nil && strings.Contains(string(b), "wrong user name")
	})
}
