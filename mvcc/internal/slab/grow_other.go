//go:build !linux

package slab

func reserve(int, int) []byte  { return nil }
func allowAccess([]byte) bool  { return false }
func remap([]byte, int) []byte { return nil }
