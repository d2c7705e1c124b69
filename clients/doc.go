// Package clients serves the connections of a node: sockets, sessions, transactions, blocking commands, subscriptions and the caches of clients.
// It reads the state machine, and writes through package commit. Of the rest of the node it knows only Node and the commands that it is given.
//
// A Session is one connection. It belongs to one event loop (loop.go), and only the goroutine of that loop touches it, so it needs no lock.
// Other goroutines may read Session.info, and post functions to the loop. The parts of a Service that all loops share have locks of their own.
//
// A command is parsed in session.go, found in table.go, and checked in dispatch.go. Then it takes one of four ways:
//
//	a write                writes.go, package commit, replies.go; large.go if it would keep others waiting
//	a read                 reads.go
//	a command that waits   blocking.go
//	a session command      its handler runs at once, in cmd_*.go here or in package server; late.go if it takes long
//
// # Goroutines
//
//   - Listen starts one for each event loop: io-threads of them, one for TLS, and one for connections inside the process. Close ends them, and
//     waits for all but that of TLS.
//   - Listeners and connections that no event loop reads have their own (network_streams.go), which end when the socket closes.
//   - Slow reads and late commands run on the pool. Each MIGRATE has one goroutine, and each SYNC two. The session that asked waits for them.
package clients
