//go:build !linux

package datadir

// HasWriter cannot find that out on this system.
func HasWriter(string) bool { return false }
