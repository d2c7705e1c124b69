//go:build !linux

package diskspace

import (
	"os"

	"golang.org/x/sys/unix"
)

func freeBytes(st *unix.Statfs_t) int64 { return int64(st.Bavail) * int64(st.Bsize) } // their types differ between systems

func totalBytes(st *unix.Statfs_t) int64 { return int64(st.Blocks) * int64(st.Bsize) }

// reserveBallast fails, since this system has no way to take disk space without writing it.
func reserveBallast(string, int64) error { return unix.EOPNOTSUPP }

func takesSpace(os.FileInfo) bool { return true }
