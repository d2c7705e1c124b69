// Package malloc controls the C allocator, from which Pebble gets its memtables and cache blocks
// when it is built with cgo. Without cgo both are on the Go heap, and this package does nothing.
package malloc

// Stats counts the bytes that the C allocator has obtained from the system.
type Stats struct {
	UsedBytes int64 // currently allocated
	FreeBytes int64 // retained for future allocations
}
