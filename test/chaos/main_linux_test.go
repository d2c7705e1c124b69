package chaos

import (
	"os"
	"os/exec"
	"syscall"
	"testing"
)

// apart marks a process that has mounts of its own.
const apart = "REDOUBT_CHAOS_APART"

// TestMain runs this program again with mounts of its own, if it may. Otherwise another program
// that copies the mounts would keep a disk in use that has just lost its power. And the mounts end
// with this process, however it ends.
func TestMain(m *testing.M) {
	unshare, err := exec.LookPath("unshare")
	self, err2 := os.Executable()
	if err == nil && err2 == nil && os.Getuid() == 0 && os.Getenv(apart) == "" && exec.Command(unshare, "-m", "true").Run() == nil {
		args := append([]string{unshare, "-m", "--propagation", "private", self}, os.Args[1:]...)
		_ = syscall.Exec(unshare, args, append(os.Environ(), apart+"=1"))
	}
	os.Exit(m.Run())
}
