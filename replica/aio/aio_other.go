//go:build !linux

package aio

// Syncer is for Linux.
type Syncer struct{}

// New returns ErrUnsupported.
func New() (*Syncer, error) { return nil, ErrUnsupported }

// Event is never called.
func (*Syncer) Event() int { return -1 }

// Begin returns ErrUnsupported.
func (*Syncer) Begin(any) error { return ErrUnsupported }

// BeginWrite returns ErrUnsupported.
func (*Syncer) BeginWrite(any, []byte, int64) error { return ErrUnsupported }

// Ended returns ErrUnsupported.
func (*Syncer) Ended(bool) (bool, error) { return false, ErrUnsupported }

// Direct returns ErrUnsupported.
func Direct(any, bool) error { return ErrUnsupported }

// Close does nothing.
func (*Syncer) Close() {}
