//go:build !linux

package aio

// Parked is for Linux.
type Parked struct{}

// NewParked returns ErrUnsupported.
func NewParked() (*Parked, error) { return nil, ErrUnsupported }

// WriteSync returns ErrUnsupported.
func (*Parked) WriteSync(any, []byte, int64) error { return ErrUnsupported }

// Close does nothing.
func (*Parked) Close() {}
