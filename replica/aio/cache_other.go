//go:build !linux

package aio

// CacheID is empty on this system, so every unclean exit counts as a crash of the machine.
func CacheID(string) string { return "" }

// DropCached does nothing on this system.
func DropCached(any, int64, int64) {}
