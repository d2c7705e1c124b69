//go:build unix && (!linux || race)

package raftwire

import "syscall"

// These also tell the race detector that everything before a write happened before the read of it.

func readNow(fd uintptr, b []byte) (int, error) { return syscall.Read(int(fd), b) }

func writeNow(fd uintptr, b []byte) (int, error) { return syscall.Write(int(fd), b) }
