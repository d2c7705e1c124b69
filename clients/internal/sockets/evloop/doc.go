// Package evloop serves many non-blocking sockets with epoll, using one goroutine per loop. It
// exists only on Linux.
//
// Go's scheduler knows only about a loop's wait for events. Sockets are read and written with raw
// system calls, because notifying the scheduler costs more than copying a small request. Waking a
// loop takes a system call only while the loop sleeps.
//
// With io_uring, a loop reads all ready connections with one system call, and sends the replies of
// an iteration with another. docs/design/scheduling.md gives the reasons.
//
// Only a loop's own goroutine calls the Owner of a connection and the methods of a Conn. Any
// goroutine may call Wake and Conn.Peer.
package evloop
