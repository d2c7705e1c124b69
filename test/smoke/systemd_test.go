package smoke

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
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
