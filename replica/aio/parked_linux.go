package aio

import (
	"fmt"
	"os"
	"syscall"
)

// Parked writes and syncs while the calling goroutine is parked, as it is when it waits for a socket. One call at a time.
//
// A thread that waits in a system call makes Go's monitor look after its processor every 20 us, which costs members of a group an eighth of their
// time. A single small write is still quicker on a thread that waits.
type Parked struct {
	syncer *Syncer
	event  *os.File // the syncer's descriptor, for Go's poller
	raw    syscall.RawConn
	ended  bool
	err    error
	look   func(uintptr) bool // made once
}

// NewParked returns an error where New does.
func NewParked() (*Parked, error) {
	s, err := New()
	if err != nil {
		return nil, err
	}
	p := &Parked{syncer: s, event: os.NewFile(uintptr(s.Event()), "eventfd")}
	if p.raw, err = p.event.SyscallConn(); err != nil {
		p.Close()
		return nil, fmt.Errorf("%w: %w", ErrNone, err)
	}
	p.look = func(uintptr) bool {
		p.ended, p.err = p.syncer.Ended(false)
		return p.ended // if not, the poller waits for the next event
	}
	return p, nil
}

// WriteSync writes like Syncer.BeginWrite and returns at the end of the sync. If the error is ErrNone, nothing was written.
func (p *Parked) WriteSync(file any, b []byte, offset int64) error {
	if err := p.syncer.BeginWrite(file, b, offset); err != nil {
		return err
	}
	p.ended = false
	if err := p.raw.Read(p.look); err == nil || p.ended {
		return p.err
	}
	_, err := p.syncer.Ended(true) // Go's poller refused the descriptor
	return err
}

// Close waits for the write under way and frees everything.
func (p *Parked) Close() {
	p.syncer.Close()
	_ = p.event.Close()
}
