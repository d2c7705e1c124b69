package robust

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// TestSignalsDuringStartup sends each signal as soon as the file exists that its sender looks for.
// The server must survive SIGHUP, and exit cleanly on SIGTERM.
func TestSignalsDuringStartup(t *testing.T) {
	const starts = 30 // a gap before a handler lasts microseconds, so one start may miss it
	for range starts {
		dir := t.TempDir()
		logfile, pidfile := filepath.Join(dir, "log"), filepath.Join(dir, "pid")
		cmd := exec.Command(binary, "--port", fmt.Sprint(process.MustPort(t)), "--dir", t.TempDir(),
			"--logfile", logfile, "--pidfile", pidfile)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		exited := make(chan error, 1)
		go func() { exited <- cmd.Wait() }()
		timeout := time.AfterFunc(startMax, func() { cmd.Process.Kill() })
		signalAfter := func(path string, sig os.Signal) {
			for len(exited) == 0 {
				if _, err := os.Stat(path); err == nil {
					_ = cmd.Process.Signal(sig) // if the process has exited, its status says why
					return
				}
			}
		}
		signalAfter(logfile, syscall.SIGHUP)
		signalAfter(pidfile, syscall.SIGTERM)
		err := <-exited
		timeout.Stop()
		if err != nil {
			t.Fatalf("the server ended with %q, want exit code 0", err)
		}
		if _, err := os.Stat(pidfile); err == nil {
			t.Fatal("the pidfile was not removed")
		}
	}
}
