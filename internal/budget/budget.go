// Package budget says how much work a node takes in, and in which order it serves the clients that
// have to wait. docs/design/overload.md lists every queue and buffer with its bound.
//
// Apart from CPUMeter, the package reads no clock: times are monotonic nanoseconds of the caller.
// Only a Workers starts goroutines, which exit when it has no more tasks.
package budget

import (
	"time"
)

const (
	// writeBytesMax is two full batches in flight, and two that wait. More would add only latency.
	writeBytesMax = 4 << 20
	writeBytesMin = 1 << 20

	// unappliedBytesMin is twice what a leader sends without an acknowledgement.
	unappliedBytesMin = 16 << 20
	unappliedBytesMax = 32 << 20
)

// Limits are the bounds that follow from a node's memory. 0 is no limit.
type Limits struct {
	WriteBytes     int64 // of its clients' writes in flight
	UnappliedBytes int64 // of the entries that it has received as a follower, and not applied
	ClientBytes    int64 // of the buffers of all clients, without maxmemory-clients
	ReplyBytes     int64 // of one reply, without a hard limit in client-output-buffer-limit
	ScriptBytes    int64 // of all read-only scripts that run at a time
}

// For returns the limits of a node with that much memory, which is 0 if it is unknown.
func For(memoryBytes int64) Limits {
	share := func(divisor, lowest, highest int64) int64 {
		if memoryBytes == 0 {
			return highest
		}
		return min(max(memoryBytes/divisor, lowest), highest)
	}
	return Limits{
		WriteBytes:     share(128, writeBytesMin, writeBytesMax),
		UnappliedBytes: share(32, unappliedBytesMin, unappliedBytesMax),
		ClientBytes:    memoryBytes / 4, ReplyBytes: memoryBytes / 4, ScriptBytes: memoryBytes / 4,
	}
}

// Stats describes the work that a node has taken in, and the clients that wait.
type Stats struct {
	WriteBytes, WriteBytesMax         int64 // in flight
	WaitingWriters, WaitingHandshakes int   // connections
	IsOverloaded                      bool
	SinceOverload                     time.Duration // 0 if there was none
}
