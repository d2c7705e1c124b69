// Package clients serves the connections of a node: sessions, transactions, blocking commands,
// subscriptions and client-side caching. It reads the state machine, and writes through package
// commit. It knows the rest of the node only through Node and the commands that it is given.
// Whatever needs little of a session, such as its socket, has a package below this one.
//
// A Session is one connection. It belongs to one event loop (loop.go), and only that loop's
// goroutine touches it, so it needs no lock. Other goroutines may read Session.info, and post
// functions to the loop. The parts of a Service that all loops share have their own locks.
//
// A command is parsed in session.go, looked up in package catalog, and checked in dispatch.go.
// Then it takes one of four paths:
//
//	a write              admission.go, writes.go, package commit, replies.go; large.go if it is large
//	a read               reads.go
//	a blocking command   blocking_session.go
//	a session command    runs at once, in cmd_*.go, commands.go or package admin; deferred.go if it is slow
//
// # Goroutines
//
//   - Listen has package sockets start one per event loop: io-threads of them, and one for
//     in-process connections. Close stops them, and waits for them.
//   - Listen also starts watchLeader, closeFormerMembers, groupScope.run, waitqueue.Set.Run and
//     those of package interruption. They exit at Close.
//   - prepareTransfer starts one that holds the sessions, and exits when it has released them.
//   - Slow reads and deferred commands run on the pool. MIGRATE, and a command that asks other
//     members, have a goroutine of their own. The requesting session waits for them.
//   - evictWhenCurrent has one for each abandoned session of a cache, until a ReadIndex ends.
package clients
