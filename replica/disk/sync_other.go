//go:build !linux

package disk

// SyncData is Sync on this system.
func (f osFile) SyncData() error { return f.Sync() }
