// Package uring performs many sends and receives with one system call.
//
// Most of the cost of a small read or write is entering and leaving the kernel: two thirds, or 2.5
// of 4 us, on a virtual machine with kernel page-table isolation. With io_uring(7), fifty clients
// pay that cost once.
//
// The ring is used only as a list of system calls. Sockets do not block, so each operation has
// completed when Do returns, as after send(2) or recv(2). The buffers then belong to the caller
// again.
package uring

import "errors"

// ErrUnsupported means that the kernel has no io_uring, or that a sandbox forbids it.
var ErrUnsupported = errors.New("uring: not to be had")
