//go:build !linux

package slab

// Zeros returns n zero bytes of Go's heap.
func Zeros(n int) []byte { return make([]byte, n) }
