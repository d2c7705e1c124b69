// Package malloc is the allocator of C, from which Pebble takes its memtables and the blocks of its cache when it is built with
// cgo. Without cgo both are objects of Go's heap, and there is nothing here.
package malloc

// Stats are bytes that C's allocator has from the system.
type Stats struct {
	Used int64 // by those who allocated
	Free int64 // kept for others
}
