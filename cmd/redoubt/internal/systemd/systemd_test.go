package systemd

import (
	"net"
	"path/filepath"
	"runtime"
	"testing"
	"time"
)

// TestNotifications: the manager gets what sd_notify(3) describes, in order, at a path and at an
// abstract name.
func TestNotifications(t *testing.T) {
	names := []string{filepath.Join(t.TempDir(), "notify")}
	if runtime.GOOS == "linux" {
		names = append(names, "@"+names[0])
	}
	for _, name := range names {
		manager, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: name, Net: "unixgram"})
		if err != nil {
			t.Fatal(err)
		}
		defer manager.Close()
		manager.SetReadDeadline(time.Now().Add(20 * time.Second))
		m := New(name)
		m.Starting("Loading")()
		m.Ready()
		m.Stopping(time.Minute)
		for _, want := range []string{
			"STATUS=Loading\nEXTEND_TIMEOUT_USEC=30000000",
			"READY=1\nSTATUS=Ready to accept connections",
			"STOPPING=1\nSTATUS=Ending\nEXTEND_TIMEOUT_USEC=90000000",
		} {
			b := make([]byte, 1000)
			n, err := manager.Read(b)
			if err != nil || string(b[:n]) != want {
				t.Errorf("%s heard %q, %v, want %q", name, b[:n], err, want)
			}
		}
	}
}

// TestWithoutManager: there is nothing to do without a manager, nor for one that has gone.
func TestWithoutManager(t *testing.T) {
	for _, socket := range []string{"", filepath.Join(t.TempDir(), "gone")} {
		m := New(socket)
		m.Starting("Loading")()
		m.Ready()
		m.Stopping(0)
		if (m == nil) != (socket == "") {
			t.Errorf("New(%q) = %v", socket, m)
		}
	}
}
