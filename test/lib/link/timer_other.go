//go:build !linux

package link

import "time"

// preciseTimer is as precise as Go's timers are on this system.
type preciseTimer struct{}

func newPreciseTimer() (*preciseTimer, error) { return &preciseTimer{}, nil }

func (*preciseTimer) sleepUntil(due time.Time) error {
	time.Sleep(time.Until(due))
	return nil
}

func (*preciseTimer) close() {}
