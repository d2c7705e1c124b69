//go:build !linux

package seccomp

func hasFilter() bool { return false }
