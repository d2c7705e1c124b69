//go:build !linux

package uring

// Ring exists only on Linux.
type Ring struct{}

// New returns ErrUnsupported.
func New(int) (*Ring, error) { return nil, ErrUnsupported }
