// Package aio writes and syncs files without blocking a goroutine.
//
// A goroutine that waits in fdatasync(2) keeps its thread, and its processor until Go notices tens of microseconds later. Go then wakes another
// thread, which often finds little to do. With Linux' asynchronous IO (io_submit(2)) no thread waits. The end of a sync is an event of an eventfd,
// which an event loop hears like that of a socket.
//
// A write that bypasses the kernel's cache (O_DIRECT) reaches the disk at once, and can include its sync (RWF_DSYNC). For data in the cache,
// fdatasync(2) has to write the pages first, and so waits twice.
//
// Syncer uses the kernel's asynchronous IO. Parked is for a goroutine that has nothing else to do meanwhile.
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

// ErrNone says that this system has no asynchronous IO.
var ErrNone = errors.New("aio: this system has no asynchronous sync")
