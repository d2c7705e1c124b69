//go:build !linux

package replica

import "golang.org/x/sys/unix"

// leaseClockID names a monotonic clock. On macOS it keeps running while the machine sleeps.
const leaseClockID = unix.CLOCK_MONOTONIC
