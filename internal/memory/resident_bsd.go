//go:build darwin || freebsd

package memory

// Resident returns 0, since these systems report the resident memory only through a system library.
func Resident() (all, file int64) { return 0, 0 }
