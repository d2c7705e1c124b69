//go:build !cgo || !linux

package malloc

// SetMmapThreshold does nothing: this allocator has no such setting.
func SetMmapThreshold() {}

// Trim does nothing.
func Trim() {}

// InUse returns zero, because the usage is unknown.
func InUse() Stats { return Stats{} }
