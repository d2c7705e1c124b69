// Package tick aligns periodic timers, so that an idle process wakes once for all of them.
package tick

import "time"

// Until returns the time until the next multiple of an interval. It is above 0, and at most the
// interval.
func Until(interval time.Duration) time.Duration {
	return interval - time.Duration(time.Now().UnixNano())%interval
}

// After is time.After for the next multiple of an interval.
func After(interval time.Duration) <-chan time.Time { return time.After(Until(interval)) }

// grid is the interval of the most frequent timers of an idle process.
const grid = 100 * time.Millisecond

// Near returns a delay within 50 ms of d that ends together with the frequent timers. Unlike with
// Until, the members of a group keep their own phases. Delays below a second stay as they are.
func Near(d time.Duration) time.Duration {
	if d < time.Second {
		return d
	}
	now := time.Now()
	return now.Add(d).Round(grid).Sub(now.Round(0))
}
