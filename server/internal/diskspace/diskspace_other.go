//go:build !linux

package diskspace

import (
	"os"

	"golang.org/x/sys/unix"
)

// reserveBallast fails, since this system has no way to take disk space without writing it.
func reserveBallast(string, int64) error { return unix.EOPNOTSUPP }

func takesSpace(os.FileInfo) bool { return true }
