package slab

import (
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Zeros returns n zero bytes of Go's heap that take no memory until they are written to. make would
// write the zeros, unless all of its addresses are new to the process.
func Zeros(n int) []byte {
	if n < chunkSize {
		return make([]byte, n)
	}
	var builder strings.Builder // allocates without clearing
	builder.Grow(n)
	builder.WriteByte(0)
	b := unsafe.Slice(unsafe.StringData(builder.String()), n)
	page := unix.Getpagesize()
	from := int(-uintptr(unsafe.Pointer(&b[0])) % uintptr(page))
	to := from + (n-from)/page*page
	if unix.Madvise(b[from:to], unix.MADV_DONTNEED) != nil { // the memory is locked
		to = from
	}
	clear(b[:from])
	clear(b[to:])
	return b
}
