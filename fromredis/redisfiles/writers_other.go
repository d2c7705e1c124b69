//go:build !linux

package redisfiles

// hasWriter cannot find that out on this system.
func hasWriter(string) bool { return false }
