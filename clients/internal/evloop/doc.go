// Package evloop serves many non-blocking sockets from one goroutine each loop, by epoll. It exists on Linux alone.
//
// Go's scheduler knows only of a loop's wait for events. Sockets are read and written by system calls that the scheduler does not watch, since
// its watch costs more than copying a small request. Waking a loop takes a system call only while the loop sleeps.
//
// With io_uring, a loop reads all ready connections by one system call and sends the replies of a turn by another. docs/design/scheduling.md has the reasons.
//
// Only a loop's own goroutine calls the Owner of a connection and the methods of a Conn. Any goroutine may call Wake.
package evloop
