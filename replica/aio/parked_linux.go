package aio

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Parked writes and syncs while the calling goroutine is parked, as when it waits for a socket. Its
// thread serves clients meanwhile. Calls must not overlap, except Poll.
type Parked struct {
	syncer       *Syncer
	eventFile    *os.File // the syncer's descriptor, for Go's poller
	rawConn      syscall.RawConn
	pollCallback func(uintptr) bool // allocated once

	inFlight atomic.Bool
	reapMu   sync.Mutex // held while the kernel is asked for the result
	err      error      // the result, once inFlight is false
}

// NewParked returns an error where New does.
func NewParked() (*Parked, error) {
	s, err := New()
	if err != nil {
		return nil, err
	}
	p := &Parked{syncer: s, eventFile: os.NewFile(uintptr(s.Event()), "eventfd")}
	p.rawConn, _ = p.eventFile.SyscallConn()                         // fails only for a nil file
	if err := p.eventFile.SetReadDeadline(time.Time{}); err != nil { // Go's poller has refused it
		p.Close()
		return nil, fmt.Errorf("%w: %w", ErrUnsupported, err)
	}
	p.pollCallback = func(uintptr) bool { return p.reap() } // after false, the poller waits for the next event
	return p, nil
}

// WriteSync writes like Syncer.BeginWrite and returns at the end of the sync. If the error is
// ErrUnsupported, nothing was written.
func (p *Parked) WriteSync(file any, b []byte, offset int64) error {
	if err := p.syncer.BeginWrite(file, b, offset); err != nil {
		return err
	}
	for p.inFlight.Store(true); p.inFlight.Load(); {
		err := p.rawConn.Read(p.pollCallback)
		if errors.Is(err, os.ErrDeadlineExceeded) { // from Poll, perhaps for the previous write
			err = p.eventFile.SetReadDeadline(time.Time{})
		}
		if err != nil {
			return fmt.Errorf("wait for a write: %w", err)
		}
	}
	return p.err
}

// Poll lets WriteSync return if its write has ended, and does not block. A goroutine that never
// sleeps has to call it: while all processors are busy, Go looks for events only every 10 ms.
func (p *Parked) Poll() {
	if p.inFlight.Load() && p.reap() {
		_ = p.eventFile.SetReadDeadline(time.Unix(1, 0)) // fails only after Close
	}
}

// reap reports whether the write has ended.
func (p *Parked) reap() bool {
	p.reapMu.Lock()
	defer p.reapMu.Unlock()
	if !p.inFlight.Load() {
		return true
	}
	ended, err := p.syncer.Ended(false)
	if ended {
		p.err = err
		p.inFlight.Store(false)
	}
	return ended
}

// Close waits for the write under way and frees everything.
func (p *Parked) Close() {
	p.syncer.Close()
	_ = p.eventFile.Close()
}
