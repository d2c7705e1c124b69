//go:build !linux

package procs

import "runtime"

func allowedProcessors() int { return runtime.NumCPU() }
