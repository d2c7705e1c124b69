// Package seccomp says whether an optional system call is safe to try.
//
// A filter may kill the process for a call instead of returning an error, and a process cannot read
// its filter. Debian's unit for Redis does so for systemd's groups @privileged and @resources,
// which have fchown and sched_setattr. Stricter units add @aio, with io_setup and io_uring_setup.
package seccomp

import "os"

// ReturnsErrorsVariable is set to 1 where the filter is known not to kill: in the images and the
// unit of this project.
const ReturnsErrorsVariable = "REDOUBT_SECCOMP_RETURNS_ERRORS"

// MayKill reports whether a filter may kill this process for a call that Redis does not make.
func MayKill() bool { return hasFilter() && os.Getenv(ReturnsErrorsVariable) != "1" }
