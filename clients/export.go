package clients

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/resp"
)

// This file sends a client the copy of all data that it has asked for by SYNC. The node writes the file: see Node.Export.

// Limits of sending an export.
const (
	exportPing    = 5 * time.Second // between the newlines that tell the client to wait while the file is written
	exportIdleMax = time.Minute     // for the client to take a piece; the default of Redis' repl-timeout
	exportPiece   = 256 << 10       // bytes read from the file and sent at a time
	exportUnsent  = 64 << 10        // the next piece is read when at most this many bytes of the last one are unsent
)

// export is a copy of all data on its way to a client. Its goroutine has the file written, and hands it to the session's loop piece by piece.
type export struct {
	s    *Session
	head string // sent in front of the file's length

	life  context.Context // ends when the client has gone, or the service closes
	end   context.CancelFunc
	taken chan struct{} // gets a value when the client has taken nearly all of the last piece

	waiting bool // the goroutine waits for taken. Only the session's loop uses this field
}

// run sends the file, on the export's own goroutine. While the file is written, the client gets newlines, so that it does not take the server for dead.
func (x *export) run(to Peer, noKeys bool) {
	defer x.end()
	svc := x.s.svc
	endPings := repeat(exportPing, func() {
		x.s.loop.post(func() { x.s.exportBytes([]byte("\n")) })
	})
	file, fault := svc.node.Export(x.life, to, noKeys)
	endPings()
	if !fault.IsNone() {
		x.s.loop.post(func() { x.s.exportFailed(fault) })
		return
	}
	defer file.Close()
	if err := x.send(file); err != nil {
		svc.log.Warn("a copy was not sent to its end", "client", to.ID, "err", err)
	}
	x.s.loop.post(x.s.exportDone)
}

// repeat calls do once every period, on a goroutine of its own, until end is called. end returns when no call of do can follow: run needs this, since the client
// would take a late newline for a byte of the file.
func repeat(period time.Duration, do func()) (end func()) {
	stop := make(chan struct{})
	var ended sync.WaitGroup
	ended.Go(func() {
		tick := time.NewTicker(period)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				do()
			case <-stop:
				return
			}
		}
	})
	return func() {
		close(stop)
		ended.Wait()
	}
}

// send hands the file to the session's loop piece by piece, at the pace of the client.
func (x *export) send(file io.ReadSeeker) error {
	size, err := file.Seek(0, io.SeekEnd)
	if err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		return err
	}
	piece := make([]byte, exportPiece)
	head := append(piece[:0], fmt.Sprintf("%s$%d\r\n", x.head, size)...)
	for next := head; ; {
		x.s.loop.post(func() {
			x.waiting = true
			x.s.exportBytes(next)
		})
		if err := x.awaitTaken(); err != nil {
			return err
		}
		n, err := file.Read(piece)
		if n == 0 {
			if errors.Is(err, io.EOF) {
				err = nil
			}
			return err
		}
		next = piece[:n]
	}
}

// awaitTaken returns when the client has taken nearly all of the last piece. It fails after exportIdleMax.
func (x *export) awaitTaken() error {
	idle := time.NewTimer(exportIdleMax)
	defer idle.Stop()
	select {
	case <-x.taken:
		return nil
	case <-x.life.Done():
		return errors.New("the client has gone")
	case <-idle.C:
		return fmt.Errorf("the client took less than %d KiB in %v", exportPiece>>10, exportIdleMax)
	}
}

// The functions below run on the session's loop.

// exportBytes sends the next piece of an export.
func (s *Session) exportBytes(b []byte) {
	if s.closed {
		return
	}
	s.out = append(s.room(), b...)
	s.loop.touch(s)
}

// exportTaken lets the export go on if the client has taken nearly all of the last piece. Otherwise it checks the socket again later, since
// not every transport reports when its client has taken bytes.
func (s *Session) exportTaken() {
	if !s.export.waiting {
		return
	}
	if s.conn.Buffered() > exportUnsent {
		s.linger()
		return
	}
	s.export.waiting = false
	s.export.taken <- struct{}{}
}

// exportFailed sends an error in place of the file.
func (s *Session) exportFailed(fault resp.Value) {
	if s.closed {
		return
	}
	s.endExport()
	s.finish(fault)
	s.loop.touch(s)
}

// exportDone closes the connection, since nothing follows the file.
func (s *Session) exportDone() {
	if s.closed {
		return
	}
	s.endExport()
	s.closing = true // commands that the client has sent meanwhile are not run
	s.finish(resp.None)
	s.loop.touch(s)
}

func (s *Session) endExport() {
	s.export = nil
	s.late.start = s.svc.mono() // the time in which the client read the file is no part of the command's duration
	s.setFlag(flagReplica, false)
}
