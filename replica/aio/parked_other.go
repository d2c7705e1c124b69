//go:build !linux

package aio

// Parked is for Linux.
type Parked struct{}

// NewParked returns ErrUnsupported.
func NewParked() (*Parked, error) { return nil, ErrUnsupported }

// WriteSync returns ErrUnsupported.
func (*Parked) WriteSync(any, []byte, int64) error { return ErrUnsupported }

// Poll does nothing.
func (*Parked) Poll() {}

// Close does nothing.
func (*Parked) Close() {}
