package datadir

import (
	"os"
	"syscall"

	"github.com/redoubt-db/redoubt/internal/seccomp"
)

// CopyPermissions gives a file the owner, group and mode of the first model that exists, as far as
// this process may. A backup job, or Redis, may run as another user.
func CopyPermissions(file *os.File, models ...string) {
	for _, path := range models {
		info, err := os.Stat(path)
		if err != nil {
			continue
		}
		owner, mode := info.Sys().(*syscall.Stat_t), info.Mode().Perm()|0o600
		if !changeGroup(file, owner.Gid) {
			mode &^= 0o070 // meant for another group
		}
		_ = file.Chmod(mode)
		if !seccomp.MayKill() {
			_ = file.Chown(int(owner.Uid), -1)
		}
		return
	}
}

// changeGroup reports whether the file has the group afterward.
func changeGroup(file *os.File, gid uint32) bool {
	if info, err := file.Stat(); err == nil && info.Sys().(*syscall.Stat_t).Gid == gid {
		return true
	}
	return !seccomp.MayKill() && file.Chown(-1, int(gid)) == nil
}
