package aio

import (
	"encoding/binary"
	"fmt"
	"io"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/internal/seccomp"
)

// Constants from linux/aio_abi.h.
const (
	cmdWrite      = 1 // IOCB_CMD_PWRITE
	cmdDataSync   = 3 // IOCB_CMD_FDSYNC
	flagEvent     = 1 // IOCB_FLAG_RESFD
	writeDataSync = 2 // RWF_DSYNC, of linux/fs.h
	queueDepth    = 4 // requests that the kernel reserves space for; only one is in progress at a time
)

// iocb is struct iocb.
type iocb struct {
	_             uint64    // data
	keyAndRWFlags [2]uint32 // a key, which is zero, and flags as in pwritev2(2); see flags for their order
	opcode        uint16
	_             int16
	fd            uint32
	bufferAddr    uint64
	length        uint64
	offset        int64
	_             uint64
	flags         uint32
	eventFD       uint32
}

// ioEvent is struct io_event.
type ioEvent struct {
	userData, iocbAddr      uint64
	result, secondaryResult int64
}

// Syncer syncs one file at a time. Calls of its methods must not overlap, except Event.
type Syncer struct {
	aioContext       uintptr
	eventFD          int
	request          iocb
	submitList       [1]*iocb
	completion       ioEvent
	inFlightWriteBuf []byte // the kernel reads from it until the write completes
}

// New returns a Syncer, or an error if the kernel has no asynchronous IO.
func New() (*Syncer, error) {
	if seccomp.MayKill() {
		return nil, fmt.Errorf("%w: a seccomp filter may kill the process for io_setup", ErrUnsupported)
	}
	s := &Syncer{}
	if _, _, errno := unix.Syscall(unix.SYS_IO_SETUP, queueDepth, uintptr(unsafe.Pointer(&s.aioContext)), 0); errno != 0 {
		return nil, fmt.Errorf("%w: io_setup: %w", ErrUnsupported, errno)
	}
	fd, err := unix.Eventfd(0, unix.EFD_NONBLOCK|unix.EFD_CLOEXEC)
	if err != nil {
		unix.Syscall(unix.SYS_IO_DESTROY, s.aioContext, 0, 0)
		return nil, fmt.Errorf("eventfd: %w", err)
	}
	s.eventFD = fd
	return s, nil
}

// Event returns the descriptor that counts completed syncs. Nobody reads it, so it must be polled
// edge-triggered.
func (s *Syncer) Event() int { return s.eventFD }

// Begin starts a sync of a file's data, as fdatasync(2) does it, including everything written
// before. The previous sync must have ended. The file must know its descriptor, as os.File does.
// After an error nothing has begun.
func (s *Syncer) Begin(file any) error {
	return s.submit(file, iocb{opcode: cmdDataSync}, nil)
}

// BeginWrite starts to write b at an offset of a file that is open for direct writes (see Direct),
// and to sync that with everything written before. b belongs to the kernel until Ended reports the
// end. A short write is an error at the end. Otherwise it is like Begin.
func (s *Syncer) BeginWrite(file any, b []byte, offset int64) error {
	c := iocb{
		opcode: cmdWrite, keyAndRWFlags: flags(writeDataSync), offset: offset,
		bufferAddr: uint64(uintptr(unsafe.Pointer(unsafe.SliceData(b)))), length: uint64(len(b)),
	}
	return s.submit(file, c, b)
}

func (s *Syncer) submit(file any, c iocb, b []byte) error {
	f, ok := file.(interface{ Fd() uintptr })
	if !ok {
		return fmt.Errorf("%w: not of a %T", ErrUnsupported, file)
	}
	c.fd = uint32(f.Fd())
	c.flags = flagEvent
	c.eventFD = uint32(s.eventFD)
	s.request, s.inFlightWriteBuf = c, b
	s.submitList[0] = &s.request
	for {
		// RawSyscall would be cheaper, but io_submit blocks while the file system is frozen, or its
		// journal or the disk's queue is full. That would stop the whole process.
		n, _, errno := unix.Syscall(unix.SYS_IO_SUBMIT, s.aioContext, 1, uintptr(unsafe.Pointer(&s.submitList)))
		switch {
		case errno == 0 && n == 1:
			return nil
		case errno != unix.EINTR:
			return fmt.Errorf("%w: io_submit: %w", ErrUnsupported, errno)
		}
	}
}

// flags returns the value of iocb.keyAndRWFlags. On little-endian machines the flags come after the
// key.
func flags(f uint32) [2]uint32 {
	if binary.NativeEndian.Uint16([]byte{1, 0}) == 1 {
		return [2]uint32{0, f}
	}
	return [2]uint32{f, 0}
}

// Ended reports whether the operation has ended, and its error. With wait it waits for the end.
func (s *Syncer) Ended(wait bool) (bool, error) {
	for {
		n, errno := s.getEvents(wait)
		switch {
		case errno == unix.EINTR:
		case errno != 0:
			return true, fmt.Errorf("io_getevents: %w", errno)
		case n == 0:
			return false, nil
		default:
			return true, s.result()
		}
	}
}

// result returns the error of the operation that has ended.
func (s *Syncer) result() error {
	switch n := s.completion.result; {
	case n < 0:
		return fmt.Errorf("write and sync: %w", unix.Errno(-n))
	case n != int64(len(s.inFlightWriteBuf)):
		return fmt.Errorf("%d of %d bytes written: %w", n, len(s.inFlightWriteBuf), io.ErrShortWrite)
	}
	return nil
}

func (s *Syncer) getEvents(wait bool) (uintptr, unix.Errno) {
	if wait {
		n, _, errno := unix.Syscall6(unix.SYS_IO_GETEVENTS, s.aioContext, 1, 1, uintptr(unsafe.Pointer(&s.completion)), 0, 0)
		return n, errno
	}
	n, _, errno := unix.RawSyscall6(unix.SYS_IO_GETEVENTS, s.aioContext, 0, 1, uintptr(unsafe.Pointer(&s.completion)), 0, 0)
	return n, errno
}

// Close waits for the operation in progress and frees everything except the eventfd. An event loop
// may still watch that, and its number must not be reused for another file.
func (s *Syncer) Close() { unix.Syscall(unix.SYS_IO_DESTROY, s.aioContext, 0, 0) }
