package slab

import (
	"math/bits"

	"golang.org/x/sys/unix"
)

// reserve returns addresses for most bytes, of which the first size may be used. It returns nil if addresses are scarce.
func reserve(size, most int) []byte {
	var limit unix.Rlimit
	if bits.UintSize < 64 || unix.Getrlimit(unix.RLIMIT_AS, &limit) != nil || limit.Cur != unix.RLIM_INFINITY {
		return nil
	}
	mem, err := unix.Mmap(-1, 0, most, unix.PROT_NONE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return nil
	}
	if !open(mem[:size]) {
		unmapMemory(mem)
		return nil
	}
	return mem
}

// open allows the use of reserved addresses.
func open(mem []byte) bool { return unix.Mprotect(mem, unix.PROT_READ|unix.PROT_WRITE) == nil }
