package aio

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/test/lib/need"
)

func TestCacheIDContainsTheBootID(t *testing.T) {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		t.Skip(err)
	}
	dir := t.TempDir()
	if first, second := CacheID(dir), CacheID(dir); first != second || !strings.Contains(first, strings.TrimSpace(string(boot))) {
		t.Errorf("CacheID = %q, then %q; the boot ID is %s", first, second, boot)
	}
}

// docs/guarantees.md names these file systems.
func TestCacheIDChangesWithEachMount(t *testing.T) {
	for _, kind := range []string{"ext4", "xfs"} {
		t.Run(kind, func(t *testing.T) {
			runtime.LockOSThread() // never unlocked: the thread ends with its mounts
			err := unix.Unshare(unix.CLONE_NEWNS)
			if err == nil {
				err = unix.Mount("none", "/", "", unix.MS_REC|unix.MS_PRIVATE, "")
			}
			if err != nil {
				t.Skipf("only root can mount: %v", err)
			}
			image, dir := filepath.Join(t.TempDir(), "image"), t.TempDir()
			mkfs := exec.Command(need.Program(t, "mkfs."+kind), "-q", image)
			if err := errors.Join(os.WriteFile(image, nil, 0o600), os.Truncate(image, 320<<20), mkfs.Run()); err != nil {
				t.Fatal(err)
			}
			seen := map[string]bool{}
			for range 3 {
				if out, err := exec.Command("mount", "-o", "loop", image, dir).CombinedOutput(); err != nil {
					t.Skipf("this machine has no loop device, or no %s: %v: %s", kind, err, out)
				}
				id := CacheID(dir)
				if seen[id] || CacheID(dir) != id {
					t.Errorf("CacheID = %q, then %q; earlier mounts had %v", id, CacheID(dir), seen)
				}
				seen[id] = true
				if err := unix.Unmount(dir, 0); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}
