package main

import (
	"os"
	"strconv"
	"strings"
	"time"
)

// testClockVariable names an environment variable for tests. Its value is the path of a file that
// contains the offset of this node's wall clock, in milliseconds. The file is read whenever the
// clock is, so a test can make the clock of a single node jump. Monotonic time is not affected, as
// with a real clock that jumps.
const testClockVariable = "REDOUBT_TEST_CLOCK"

// wallClock returns a clock with the offset in the file at path, or nil (the machine's clock) if
// path is empty.
func wallClock(path string) func() time.Time {
	if path == "" {
		return nil
	}
	return func() time.Time {
		text, _ := os.ReadFile(path)
		ms, _ := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64) // a missing or incomplete file means no offset
		return time.Now().Add(time.Duration(ms) * time.Millisecond)
	}
}

// testSyncDelay returns the duration in REDOUBT_TEST_SYNC_DELAY, which makes every sync of the Raft
// log that much slower.
func testSyncDelay() time.Duration {
	delay, _ := time.ParseDuration(os.Getenv("REDOUBT_TEST_SYNC_DELAY")) // unset means no delay
	return delay
}
