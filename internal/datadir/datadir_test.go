package datadir

import (
	"testing"
	"time"
)

// TestLockWaitsForKilledProcess: a process that was killed holds the lock for a moment, and the
// next start waits for it.
func TestLockWaitsForKilledProcess(t *testing.T) {
	dir := t.TempDir()
	old, err := Lock(dir)
	if err != nil {
		t.Fatal(err)
	}
	time.AfterFunc(5*lockEvery, func() { old.Close() })
	lock, err := Lock(dir)
	if err != nil {
		t.Fatal(err)
	}
	lock.Close()
}
