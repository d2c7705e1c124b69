package diskspace

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// statfs does not show the quota of a user or a group, so only a failed write reveals it. A running
// node must not search for that limit, since a write of its log would fail at the same moment. So
// the node tests the quota once, at startup. If it is used up, the ballast makes room for deletes,
// and the disk counts as full until the next startup.

// isQuotaUsedUp tries to extend the ballast by what startup needs, and restores its size. After a
// crash in between, MaintainBallast replaces the file.
func isQuotaUsedUp(ballast string) bool {
	info, err := os.Stat(ballast)
	if err != nil {
		return false
	}
	defer os.Truncate(ballast, info.Size())
	err = reserveBallast(ballast, info.Size()+StartupBytes)
	if errors.Is(err, unix.EOPNOTSUPP) {
		err = growBallast(ballast, StartupBytes)
	}
	return errors.Is(err, unix.EDQUOT)
}
