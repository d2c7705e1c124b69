//go:build !linux

package procs

import "runtime"

func allowed() int { return runtime.NumCPU() }
