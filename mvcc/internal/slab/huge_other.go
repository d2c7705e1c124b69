//go:build unix && !linux

package slab

func advisePageSize([]byte, bool) {}
