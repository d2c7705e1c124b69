//go:build !linux

package procs

import "time"

// LongTurns does nothing on this system.
func LongTurns() error { return nil }

// processorTime is not known here, so it returns the time on the clock. Then one processor never counts as enough after the fact, and is
// expected to be enough only if sockets are read very often.
func processorTime() time.Duration { return time.Duration(time.Now().UnixNano()) }
