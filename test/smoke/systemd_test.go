package smoke

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// systemd gives up after five starts within ten seconds.
func TestServiceFailsSlowlyForAMissingAddress(t *testing.T) {
	t.Parallel()
	if text, _ := os.ReadFile("/proc/sys/net/ipv4/ip_nonlocal_bind"); strings.HasPrefix(string(text), "1") {
		t.Skip("this machine lets a process listen on any address")
	}
	cmd := exec.Command(program, "--dir", t.TempDir(), "--ballast-size", "0", "--bind", "203.0.113.77",
		"--port", fmt.Sprint(process.MustPort(t)))
	cmd.Env = append(os.Environ(), "NOTIFY_SOCKET="+filepath.Join(t.TempDir(), "none"))
	began := time.Now()
	if out, err := cmd.CombinedOutput(); err == nil || time.Since(began) < 2*time.Second {
		t.Errorf("after %v it has exited with %v:\n%s", time.Since(began), err, out)
	}
}

// systemd would otherwise kill a node whose last save takes longer than TimeoutStopSec.
func TestServiceExtendsItsTimeoutForTheLastSave(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "s")
	manager, err := net.ListenPacket("unixgram", path)
	if err != nil {
		t.Fatal(err)
	}
	defer manager.Close()
	manager.SetDeadline(time.Now().Add(2 * time.Minute))
	awaitMessage := func(text string) {
		for buf := make([]byte, 4096); ; {
			n, _, err := manager.ReadFrom(buf)
			if err != nil {
				t.Fatalf("no message has %q: %v", text, err)
			}
			if strings.Contains(string(buf[:n]), text) {
				return
			}
		}
	}
	cmd := exec.Command(program, "--dir", t.TempDir(), "--ballast-size", "0", "--keep-redis-files", "yes",
		"--port", fmt.Sprint(process.MustPort(t)))
	cmd.Env = append(os.Environ(), "NOTIFY_SOCKET="+path)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	defer cmd.Process.Kill()
	awaitMessage("READY=1")
	cmd.Process.Signal(syscall.SIGTERM)
	awaitMessage("saving Redis' files\nEXTEND_TIMEOUT_USEC=")
}
