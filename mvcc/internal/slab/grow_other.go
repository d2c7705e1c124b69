//go:build !linux

package slab

func reserve(int, int) []byte { return nil }
func open([]byte) bool        { return false }
