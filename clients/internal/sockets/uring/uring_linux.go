package uring

import (
	"fmt"
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/internal/seccomp"
)

// From linux/io_uring.h.
const (
	opSend           = 26      // IORING_OP_SEND
	opRecv           = 27      // IORING_OP_RECV
	getEvents        = 1       // IORING_ENTER_GETEVENTS
	singleMmap       = 1 << 0  // IORING_FEAT_SINGLE_MMAP
	noDrop           = 1 << 1  // IORING_FEAT_NODROP
	linkedFile       = 1 << 12 // IORING_FEAT_LINKED_FILE: Linux 6.0, since which operations that would block fail at once
	requiredFeatures = singleMmap | noDrop | linkedFile
	offEntries       = 0x10000000 // IORING_OFF_SQES
)

// submissionEntry is struct io_uring_sqe.
type submissionEntry struct {
	opcode     uint8
	_          [3]uint8
	fd         int32
	_          uint64
	bufferAddr uint64
	length     uint32
	msgFlags   uint32 // flags of send(2) or recv(2)
	userData   uint64
	_          [3]uint64
}

// completionEntry is struct io_uring_cqe.
type completionEntry struct {
	userData uint64
	result   int32
	_        uint32
}

// setupParams is struct io_uring_params.
type setupParams struct {
	submitEntries, completeEntries, flags uint32
	_                                     [2]uint32
	features                              uint32
	_                                     [4]uint32
	submitOffsets                         struct {
		head, tail, mask, entries, flags, dropped, array uint32
		_                                                [3]uint32
	}
	completeOffsets struct {
		head, tail, mask, entries, overflow, first uint32
		_                                          [4]uint32
	}
}

// Ring may be used by one goroutine at a time, on any thread.
type Ring struct {
	fd                    int
	ringMmap, entriesMmap []byte // the ring indexes and completions, and the entries, all shared with the kernel

	submitTail, completeHead, completeTail *uint32
	submissions                            []submissionEntry
	completions                            []completionEntry

	queuedTail   uint32 // tail of the queued operations
	queuedCount  int
	buffersInUse []*byte // buffers of queued operations, so that Go knows that they are in use
	results      []int32
}

// New returns a ring for capacity operations, which must be a power of two.
func New(capacity int) (*Ring, error) {
	if seccomp.MayKill() {
		return nil, fmt.Errorf("%w: a seccomp filter may kill the process for io_uring_setup", ErrUnsupported)
	}
	var p setupParams
	fd, _, errno := syscall.Syscall(unix.SYS_IO_URING_SETUP, uintptr(capacity), uintptr(unsafe.Pointer(&p)), 0)
	if errno != 0 {
		return nil, fmt.Errorf("%w: io_uring_setup: %w", ErrUnsupported, errno)
	}
	r := &Ring{fd: int(fd), buffersInUse: make([]*byte, capacity), results: make([]int32, capacity)}
	if p.features&requiredFeatures != requiredFeatures || int(p.submitEntries) != capacity {
		r.Close()
		return nil, fmt.Errorf("%w: the kernel's has features %#x, %#x are wanted", ErrUnsupported, p.features, requiredFeatures)
	}
	if err := r.mapMemory(&p); err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

// mapMemory maps the memory that the kernel and the ring share.
func (r *Ring) mapMemory(p *setupParams) (err error) {
	size := max(p.submitOffsets.array+4*p.submitEntries, p.completeOffsets.first+p.completeEntries*uint32(unsafe.Sizeof(completionEntry{})))
	if r.ringMmap, err = unix.Mmap(r.fd, 0, int(size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED|unix.MAP_POPULATE); err != nil {
		return fmt.Errorf("%w: mmap: %w", ErrUnsupported, err)
	}
	size = p.submitEntries * uint32(unsafe.Sizeof(submissionEntry{}))
	if r.entriesMmap, err = unix.Mmap(r.fd, offEntries, int(size), unix.PROT_READ|unix.PROT_WRITE,
		unix.MAP_SHARED|unix.MAP_POPULATE); err != nil {
		return fmt.Errorf("%w: mmap: %w", ErrUnsupported, err)
	}
	word := func(offset uint32) *uint32 { return (*uint32)(unsafe.Pointer(&r.ringMmap[offset])) }
	r.submitTail = word(p.submitOffsets.tail)
	r.completeHead = word(p.completeOffsets.head)
	r.completeTail = word(p.completeOffsets.tail)
	r.submissions = unsafe.Slice((*submissionEntry)(unsafe.Pointer(&r.entriesMmap[0])), p.submitEntries)
	r.completions = unsafe.Slice((*completionEntry)(unsafe.Pointer(&r.ringMmap[p.completeOffsets.first])), p.completeEntries)
	order := unsafe.Slice(word(p.submitOffsets.array), p.submitEntries)
	for i := range order { // entries are always used in array order
		order[i] = uint32(i)
	}
	return nil
}

// Send queues a send(2) of b, which must not be empty and must not change until Do returns.
func (r *Ring) Send(fd int, b []byte) { r.queue(opSend, fd, b, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL) }

// Receive queues a recv(2) into b, which must not be empty and belongs to the kernel until Do
// returns.
func (r *Ring) Receive(fd int, b []byte) { r.queue(opRecv, fd, b, unix.MSG_DONTWAIT) }

func (r *Ring) queue(op uint8, fd int, b []byte, message uint32) {
	if r.queuedCount == len(r.submissions) {
		panic(fmt.Sprintf("uring: more than %d operations", r.queuedCount))
	}
	r.buffersInUse[r.queuedCount] = &b[0]
	r.submissions[r.queuedTail&uint32(len(r.submissions)-1)] = submissionEntry{
		opcode: op, fd: int32(fd), bufferAddr: uint64(uintptr(unsafe.Pointer(&b[0]))), length: uint32(len(b)), msgFlags: message,
		userData: uint64(r.queuedCount),
	}
	r.queuedTail++
	r.queuedCount++
}

// Do performs the queued operations in order. For each it returns the number of bytes sent or
// received, or a negative error number. The slice is valid until the next Do.
func (r *Ring) Do() []int32 {
	results := r.results[:r.queuedCount]
	atomic.StoreUint32(r.submitTail, r.queuedTail)
	for submit, open := r.queuedCount, r.queuedCount; open > 0; {
		// Go's scheduler is not notified, because each operation is as short as a plain system
		// call, and none blocks.
		n, _, errno := syscall.RawSyscall6(unix.SYS_IO_URING_ENTER, uintptr(r.fd), uintptr(submit), uintptr(open), getEvents, 0, 0)
		if errno != 0 && errno != unix.EINTR && errno != unix.EAGAIN && errno != unix.EBUSY {
			panic(fmt.Sprintf("uring: io_uring_enter: %v", errno)) // only with a descriptor that is not a ring
		}
		if errno == 0 {
			submit -= int(n)
		}
		open -= r.collect(results)
	}
	r.queuedCount = 0
	return results
}

// collect reads the completions, and returns their number.
func (r *Ring) collect(results []int32) int {
	head, tail := *r.completeHead, atomic.LoadUint32(r.completeTail)
	for at := head; at != tail; at++ {
		c := &r.completions[at&uint32(len(r.completions)-1)]
		results[c.userData] = c.result
	}
	atomic.StoreUint32(r.completeHead, tail)
	return int(tail - head)
}

// Close frees the ring.
func (r *Ring) Close() {
	for _, b := range [][]byte{r.ringMmap, r.entriesMmap} {
		if b != nil {
			_ = unix.Munmap(b)
		}
	}
	unix.Close(r.fd)
}
