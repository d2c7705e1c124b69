package replica

import "golang.org/x/sys/unix"

// leaseClockID names a monotonic clock that keeps running while the machine is suspended.
const leaseClockID = unix.CLOCK_BOOTTIME
