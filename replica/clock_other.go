//go:build !linux

package replica

import "golang.org/x/sys/unix"

// readLeaseClock reads a monotonic clock. On macOS it keeps running while the machine sleeps.
func readLeaseClock() (now unix.Timespec, err error) {
	err = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now)
	return now, err
}
