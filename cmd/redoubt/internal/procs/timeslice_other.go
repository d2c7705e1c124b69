//go:build !linux

package procs

import "time"

// setTimeSlices does nothing on this system.
func setTimeSlices(time.Duration) error { return nil }

// processCPUTime returns wall time, since the CPU time is not known on this system. As a result, a
// window never counts as fitting on one processor, and one processor is predicted to be enough only
// if sockets are read very often.
func processCPUTime() time.Duration { return time.Duration(time.Now().UnixNano()) }
