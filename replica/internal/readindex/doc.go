// Package readindex decides when a member may answer a linearizable read.
//
// Raft's own ReadIndex takes two round trips at a follower. This package watches Raft's state and
// messages, and exchanges a few messages of its own. It only ever delays Raft's messages, so it
// cannot make Raft unsafe. Whenever it cannot decide, the read falls back to Raft's ReadIndex.
//
// Every path finds an index that is at least that of each write which any client saw before the
// read began. The read runs when this member has applied that index.
//
// # Confirmation (confirm.go)
//
// This needs no clock. The reader asks the leader and, if the two are no quorum, all other voters
// at the same time. The leader answers with its term, its commit index and the voters; the others
// answer with their terms. If a quorum has no higher term than the leader, no later leader existed
// when the read began.
//
// # The leader's lease (promise.go, grant.go)
//
// With each heartbeat the leader asks the voters to promise that they will not vote for a while.
// When a quorum has promised, the leader reads locally for three quarters of that time, counted
// from when it asked. With the default timing:
//
//	leader    asks ------------- lease, 300 ms ------------|
//	voter        promises ------------- no votes, 400 ms ------------|
//	election     could begin after 500 ms at the earliest -------------------|
//
// # Followers' leases (grant.go, backoff.go, barrier.go, filter.go)
//
// The leader shares the rest of its lease with followers that keep up. It commits no entry before
// each holder has it, so a holder's log contains every committed write. The holder reads locally
// when it has applied its log, or at least those entries that may change the keys of the read.
//
// local.go has the reads that may be stale, and need no quorum.
//
// Leases are safe if no member's clock runs a quarter slower than another's. The tests
// TestConfirmationModel, TestLeaseModel and TestFilterModel enumerate the states of the protocols,
// and show that each rule is necessary. The package starts no goroutine.
package readindex
