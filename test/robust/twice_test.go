package robust

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// TestSecondStart: a second server does not touch the socket and the pidfile of a running one.
func TestSecondStart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	socket, pidfile := filepath.Join(dir, "s"), filepath.Join(dir, "pid")
	first := start(t, "", "--unixsocket", socket, "--pidfile", pidfile)
	second, err := process.Start(command(), process.MustPort(t), t.TempDir(), startMax, "--unixsocket", socket, "--pidfile", pidfile)
	if err == nil {
		second.Kill()
		t.Fatal("a second server started on the socket of the first")
	}
	if !strings.Contains(err.Error(), socket+": another process listens on it") {
		t.Errorf("the second said: %v", err)
	}
	c := talk.New(t, dialUnix(t, socket))
	c.Want("PING", "PONG")
	if b, err := os.ReadFile(pidfile); strings.TrimSpace(string(b)) != strconv.Itoa(first.Pid) {
		t.Errorf("the pidfile holds %q, %v, want %d", b, err, first.Pid)
	}
	if err := first.Stop(stopMax); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(pidfile); err == nil {
		t.Error("the pidfile is still there")
	}
}
