//go:build !linux

package uring

// Ring is for Linux.
type Ring struct{}

// New returns ErrNone.
func New(int) (*Ring, error) { return nil, ErrNone }
