// Package uring makes many sends and receives by one system call.
//
// Most of the cost of a small read or write is the way into the kernel and back: two thirds, or 2.5 of 4 us, on a virtual machine that hides the
// kernel's pages from the program. With io_uring(7) fifty clients cost that once.
//
// The ring is used only as a list of system calls. Sockets do not block, so each operation has ended when Do returns, as after send(2) or recv(2).
// Then the buffers belong to the caller again.
package uring

import "errors"

// ErrNone means that the kernel has no such calls, or that a sandbox forbids them.
var ErrNone = errors.New("uring: not to be had")
