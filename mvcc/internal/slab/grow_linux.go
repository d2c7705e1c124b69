package slab

import (
	"math/bits"

	"golang.org/x/sys/unix"
)

// reserve returns address space for limit bytes, of which the first size may be used. It returns
// nil if address space is scarce.
func reserve(size, limit int) []byte {
	var rlimit unix.Rlimit
	if bits.UintSize < 64 || unix.Getrlimit(unix.RLIMIT_AS, &rlimit) != nil || rlimit.Cur != unix.RLIM_INFINITY {
		return nil
	}
	mem, err := unix.Mmap(-1, 0, limit, unix.PROT_NONE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return nil
	}
	advisePageSize(mem, false)
	if !allowAccess(mem[:size]) {
		unmapMemory(mem)
		return nil
	}
	return mem
}

// allowAccess allows the use of reserved addresses.
func allowAccess(mem []byte) bool { return unix.Mprotect(mem, unix.PROT_READ|unix.PROT_WRITE) == nil }

// remap gives a mapping another size, and may move it. If it returns nil, nothing has changed.
func remap(mapping []byte, size int) []byte {
	resized, err := unix.Mremap(mapping, size, unix.MREMAP_MAYMOVE)
	if err != nil {
		return nil
	}
	return resized
}
