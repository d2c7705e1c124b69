// Package core is a member of a Raft group as a state machine, around etcd's Raft library. It has
// no goroutine, clock, socket or source of randomness of its own, so a simulation can repeat a run.
//
// Each event is a method that takes the time. Afterwards the caller
//
//   - acts on Core.Out: messages to send, calls that have finished, changes to announce;
//   - saves what TakeSave returns, one update at a time, and calls Saved;
//   - applies what TakeApply returns, one task at a time, and calls Applied;
//   - runs what TakeLogRead returns, one read at a time, and calls LogReadDone;
//   - calls Timer at Deadline.
//
// Calls must not overlap. Package replica guards them with one mutex.
//
// # Where to read on
//
//	core.go           the state, and the loop that takes the library's output
//	start.go          finds where to resume from the log and the machine's index
//	messages.go       checks and filters messages; translate.go converts them for the library
//	save.go, apply.go the two queues; storage.go is the log as the library reads it
//	election.go       timers and campaigns; transfer.go hands over, to the choice of successor.go
//	stall.go          notices slow and hung disks, and links that lose entries
//	slow_link.go      replaces a leader whose link is much slower than another voter's
//	log_read.go       reads old entries for members that lag
//	requests.go       proposals, and reads by Raft's ReadIndex; package readindex has the other reads
//	heartbeats.go     limits the broadcasts for those reads, and local_proposals.go those for writes
//	snapshot.go       snapshots for members that lack more than the log holds
//	snapshot_pace.go  says when a local member gets its snapshot
//	deferred_sync.go  says when syncs may be deferred; lost_tail.go keeps that safe
package core
