package members

import (
	"testing"
	"time"
)

// TestMayBeDisconnected checks when Raft reconnects to a member that says hello.
func TestMayBeDisconnected(t *testing.T) {
	const now = int64(10 * time.Second)
	last := receivedHello{helloRequest: helloRequest{nodeID: 2, runID: "a"}, receivedAtNanos: now - int64(time.Second)}
	old := last
	old.receivedAtNanos = now - int64(StatusAgeMax) - 1
	for _, c := range []struct {
		name string
		last receivedHello
		run  string
		want bool
	}{
		{"the first hello, behind messages that went to an earlier process", receivedHello{}, "a", true},
		{"the same process", last, "a", false},
		{"a new process", last, "b", true},
		{"the same, behind a silence", old, "a", true},
	} {
		if got := c.last.mayBeDisconnected(helloRequest{nodeID: 2, runID: c.run}, now); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}
