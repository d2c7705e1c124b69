package robust

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

const (
	ioctlFreeze = 0xc0045877 // FIFREEZE: every write waits, even the submission of an asynchronous one
	ioctlThaw   = 0xc0045878 // FITHAW
)

// freezableDisk mounts an ext4 of the test's own, and returns its root.
func freezableDisk(t *testing.T) *os.File {
	t.Helper()
	outer := smallDisk(t, "200m")
	image, dir := filepath.Join(outer, "image"), filepath.Join(outer, "disk")
	if err := errors.Join(os.Mkdir(dir, 0o700), exec.Command(need.Program(t, "mkfs.ext4"), "-q", "-F", image, "150m").Run()); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("mount", "-o", "loop", image, dir).CombinedOutput(); err != nil {
		t.Skipf("this machine has no loop device: %v: %s", err, out)
	}
	root, err := os.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { root.Close() })
	return root
}

// While the disk hangs, a write times out and other requests are answered. That holds for a lone
// write, and for a batch that is large enough to be synced in the background.
func TestHungDisk(t *testing.T) {
	root := freezableDisk(t)
	t.Setenv("GOMAXPROCS", "1") // as under a light load
	srv := start(t, root.Name(), "--ballast-size", "0", "--free-space-reserve", "0", "--write-timeout", "300")
	ioctl := func(request uint) error { return unix.IoctlSetPointerInt(int(root.Fd()), request, 0) }
	defer ioctl(ioctlThaw) // otherwise the node could not be killed after a failure
	writer, other := talk.Dial(t, srv.Addr), talk.Dial(t, srv.Addr)
	writes := func() bool { r, _ := writer.Do("SET", "k", "synced"); return r.Text == "OK" }
	for _, count := range []int{1, 20} {
		process.Await(t, "a write succeeds", writes)
		if err := ioctl(ioctlFreeze); err != nil {
			t.Fatal(err)
		}
		for range count {
			writer.Append("SET", "k", "not synced")
		}
		if err := writer.Flush(); err != nil {
			t.Fatal(err)
		}
		for range count {
			if r, err := writer.Read(); !strings.HasPrefix(r.Text, "TIMEOUT") && !strings.HasPrefix(r.Text, "NOQUORUM") {
				t.Fatalf("one of %d writes got %s, %v", count, r, err)
			}
		}
		other.Want("PING", "PONG")
		other.Want("GET k", `"synced"`)
		if err := ioctl(ioctlThaw); err != nil {
			t.Fatal(err)
		}
	}
	process.Await(t, "a write succeeds", writes)
}
