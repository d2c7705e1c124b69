//go:build !cgo

package mvcc

// With cgo, Pebble gets its memtables and cache blocks from C's allocator instead.
const isPebbleOnGoHeap = true
