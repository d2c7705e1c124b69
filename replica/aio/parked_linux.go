package aio

import (
	"fmt"
	"os"
	"syscall"
)

// Parked writes and syncs while the calling goroutine is parked, as when it waits for a socket. It
// allows one call at a time.
//
// A thread that waits in a system call makes Go's monitor thread check its processor every 20 us,
// which costs members of a group an eighth of their CPU time. A single small write is still faster
// on a blocking thread.
type Parked struct {
	syncer       *Syncer
	eventFile    *os.File // the syncer's descriptor, for Go's poller
	rawConn      syscall.RawConn
	completed    bool
	err          error
	pollCallback func(uintptr) bool // allocated once
}

// NewParked returns an error where New does.
func NewParked() (*Parked, error) {
	s, err := New()
	if err != nil {
		return nil, err
	}
	p := &Parked{syncer: s, eventFile: os.NewFile(uintptr(s.Event()), "eventfd")}
	if p.rawConn, err = p.eventFile.SyscallConn(); err != nil {
		p.Close()
		return nil, fmt.Errorf("%w: %w", ErrUnsupported, err)
	}
	p.pollCallback = func(uintptr) bool {
		p.completed, p.err = p.syncer.Ended(false)
		return p.completed // if not, the poller waits for the next event
	}
	return p, nil
}

// WriteSync writes like Syncer.BeginWrite and returns at the end of the sync. If the error is
// ErrUnsupported, nothing was written.
func (p *Parked) WriteSync(file any, b []byte, offset int64) error {
	if err := p.syncer.BeginWrite(file, b, offset); err != nil {
		return err
	}
	p.completed = false
	if err := p.rawConn.Read(p.pollCallback); err == nil || p.completed {
		return p.err
	}
	_, err := p.syncer.Ended(true) // Go's poller refused the descriptor
	return err
}

// Close waits for the write under way and frees everything.
func (p *Parked) Close() {
	p.syncer.Close()
	_ = p.eventFile.Close()
}
