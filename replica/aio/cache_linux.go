package aio

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// CacheID identifies the kernel's cache of the file system that holds dir. It changes when unsynced
// writes may have been lost: at a reboot, and when the file system is mounted again. It is the same
// in all containers of a machine. It is empty if it cannot be determined.
//
// Mounts are recognised for file systems that have a folder in /sys/fs named after their device, as
// ext4, xfs and f2fs do. The kernel creates that folder with a new inode number at each mount.
func CacheID(dir string) string {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	var st unix.Stat_t
	if err != nil || unix.Stat(dir, &st) != nil {
		return ""
	}
	device := fmt.Sprintf("%d:%d", unix.Major(uint64(st.Dev)), unix.Minor(uint64(st.Dev)))
	id := strings.TrimSpace(string(boot))
	target, err := os.Readlink("/sys/dev/block/" + device)
	if err != nil {
		return id
	}
	folders, _ := filepath.Glob("/sys/fs/*/" + filepath.Base(target)) // a device name is a valid pattern
	for _, folder := range folders {
		if unix.Stat(folder, &st) == nil {
			id += fmt.Sprintf(" %s %d", folder, st.Ino)
		}
	}
	return id
}

// DropCached advises the kernel to free its cached pages of a synced range of a file. It does
// nothing for a file that has no descriptor.
func DropCached(file any, offset, length int64) {
	if f, ok := file.(interface{ Fd() uintptr }); ok {
		_ = unix.Fadvise(int(f.Fd()), offset, length, unix.FADV_DONTNEED) // the pages are reclaimed later otherwise
	}
}
