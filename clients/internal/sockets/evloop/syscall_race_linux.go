//go:build linux && race

package evloop

import (
	"encoding/binary"
	"errors"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/clients/internal/sockets/uring"
)

// The race detector sees data that passes through these functions. It would not see data that
// passes through a ring.

func newRing(int) *uring.Ring { return nil }

func read(fd int, b []byte) (int, syscall.Errno) { return plain(unix.Read(fd, b)) }

func write(fd int, b []byte) (int, syscall.Errno) { return plain(unix.Write(fd, b)) }

func plain(n int, err error) (int, syscall.Errno) {
	var errno syscall.Errno
	errors.As(err, &errno)
	return n, errno
}

func signalEventFD(fd int) { _, _ = unix.Write(fd, binary.NativeEndian.AppendUint64(nil, 1)) }

func drainEventFD(fd int) { _, _ = unix.Read(fd, make([]byte, 8)) }

func shortSleep(d time.Duration) { time.Sleep(d) }

func epollWait(epollFD int, events []unix.EpollEvent, wait int) (int, error) {
	return unix.EpollWait(epollFD, events, wait)
}
