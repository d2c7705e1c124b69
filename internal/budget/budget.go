// Package budget says how much work a node takes in, and in which order it serves the clients that
// have to wait. docs/design/overload.md lists every queue and buffer with its bound.
//
// The package reads no clock: times are monotonic nanoseconds of the caller. Only a Workers starts
// goroutines, which exit when it has no more tasks.
package budget

import (
	"sync/atomic"
	"time"
)

const (
	// writeBytesMax is two full batches in flight, and two that wait. More would add only latency.
	writeBytesMax = 4 << 20
	writeBytesMin = 1 << 20
	// writeTimeMax is how long the writes in flight may take to apply.
	writeTimeMax = 100 * time.Millisecond
	// opBytes is the memory of an operation in a batch, without its request.
	opBytes = 256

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

// Work is an amount of writes.
type Work struct{ RequestBytes, Ops int }

// Bytes returns the memory that the writes take in their batches.
func (w Work) Bytes() int64 { return int64(w.RequestBytes + w.Ops*opBytes) }

// Writes counts the writes that are in flight: submitted, and without an outcome. Any goroutine may
// use it.
type Writes struct {
	BytesMax int64

	bytes, ops atomic.Int64
}

// Add counts writes that were submitted.
func (w *Writes) Add(work Work) {
	w.bytes.Add(work.Bytes())
	w.ops.Add(int64(work.Ops))
}

// Release is called when their outcome is known.
func (w *Writes) Release(work Work) { w.Add(Work{-work.RequestBytes, -work.Ops}) }

// Bytes returns the memory of the writes in flight.
func (w *Writes) Bytes() int64 { return w.bytes.Load() }

// IsFull reports whether further writes have to wait. staged is about to be submitted. Nothing
// waits while nothing is in flight, so a request of any size gets through.
func (w *Writes) IsFull(staged Work, applyNanosPerOp int64) bool {
	return w.bytes.Load()+staged.Bytes() >= w.BytesMax || (w.ops.Load()+int64(staged.Ops))*applyNanosPerOp >= int64(writeTimeMax)
}

// Stats describes the work that a node has taken in, and the clients that wait.
type Stats struct {
	WriteBytes, WriteBytesMax         int64 // in flight
	WaitingWriters, WaitingHandshakes int   // connections
	IsOverloaded                      bool
	SinceOverload                     time.Duration // 0 if there was none
}
