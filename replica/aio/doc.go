// Package aio writes and syncs files without blocking a thread.
//
// A goroutine that waits in fdatasync(2) keeps its thread, and also its processor until Go notices
// tens of microseconds later. Go then wakes another thread, which often finds little to do. With
// Linux's asynchronous I/O (io_submit(2)) no thread waits. The completion of a sync is signalled on
// an eventfd, which an event loop polls like a socket.
//
// A write that bypasses the page cache (O_DIRECT) reaches the disk at once, and can include its
// sync (RWF_DSYNC). For data in the cache, fdatasync(2) has to write the pages first, and so waits
// twice.
//
// Syncer uses the kernel's asynchronous I/O. Parked is for a goroutine that has nothing else to do
// in the meantime.
package aio

import (
	"errors"
	"unsafe"
)

// Block is the alignment that O_DIRECT needs, of addresses, lengths and offsets.
const Block = 4 << 10

// Aligned returns a buffer for direct writes.
func Aligned(size int) []byte {
	b := make([]byte, size+Block)
	skip := -uintptr(unsafe.Pointer(unsafe.SliceData(b))) & (Block - 1)
	return b[skip:][:size:size]
}

// ErrUnsupported says that this system has no asynchronous IO.
var ErrUnsupported = errors.New("aio: this system has no asynchronous sync")
