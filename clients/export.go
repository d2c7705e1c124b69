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

// This file sends a client the copy of all data that it requested with SYNC. The node writes the
// file: see Node.ExportRDB.

// Limits of sending an export.
const (
	exportKeepaliveInterval = 5 * time.Second // between the newlines that tell the client to wait while the file is written
	exportIdleMax           = time.Minute     // for the client to read a piece; the default of Redis' repl-timeout
	exportPieceBytes        = 256 << 10       // bytes read from the file and sent at a time
	exportUnsentMax         = 64 << 10        // the next piece is read when at most this many bytes of the last one are unsent
)

// rdbTransfer is a copy of all data that is being sent to a client. Its goroutine asks the node to
// write the file, and passes it to the session's loop piece by piece.
type rdbTransfer struct {
	session     *Session
	replyPrefix string // sent before the file's length

	ctx           context.Context // canceled when the client disconnects, or the service closes
	cancel        context.CancelFunc
	outputDrained chan struct{} // signalled when the client has read nearly all of the last piece

	awaitsDrain bool // the goroutine waits for outputDrained. Only the session's loop uses this field
}

// run sends the file, on the export's own goroutine. While the file is being written, the client
// gets newlines as keepalives.
func (t *rdbTransfer) run(to Peer, noKeys bool) {
	defer t.cancel()
	svc := t.session.svc
	endPings := repeat(exportKeepaliveInterval, func() {
		t.session.loop.post(func() { t.session.exportBytes([]byte("\n")) })
	})
	file, errReply := svc.node.ExportRDB(t.ctx, to, noKeys)
	endPings()
	if !errReply.IsNone() {
		t.session.loop.post(func() { t.session.exportFailed(errReply) })
		return
	}
	defer file.Close()
	if err := t.send(file); err != nil {
		svc.log.Warn("sending a copy of the data to a client failed", "client", to.ClientID, "err", err)
	}
	t.session.loop.post(t.session.exportDone)
}

// repeat calls do once per period, on its own goroutine, until end is called. end returns only when
// no further call of do is possible. run relies on this, because the client would mistake a delayed
// newline for a byte of the file.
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
func (t *rdbTransfer) send(file io.ReadSeeker) error {
	size, err := file.Seek(0, io.SeekEnd)
	if err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		return err
	}
	piece := make([]byte, exportPieceBytes)
	head := append(piece[:0], fmt.Sprintf("%s$%d\r\n", t.replyPrefix, size)...)
	for next := head; ; {
		t.session.loop.post(func() {
			t.awaitsDrain = true
			t.session.exportBytes(next)
		})
		if err := t.awaitDrained(); err != nil {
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

// awaitDrained returns when the client has read nearly all of the last piece. It fails after
// exportIdleMax.
func (t *rdbTransfer) awaitDrained() error {
	idle := time.NewTimer(exportIdleMax)
	defer idle.Stop()
	select {
	case <-t.outputDrained:
		return nil
	case <-t.ctx.Done():
		return errors.New("the client has gone")
	case <-idle.C:
		return fmt.Errorf("the client took less than %d KiB in %v", exportPieceBytes>>10, exportIdleMax)
	}
}

// The functions below run on the session's loop.

// exportBytes sends the next piece of an export.
func (s *Session) exportBytes(b []byte) {
	if s.closed {
		return
	}
	s.replies.addEncoded(b)
	s.loop.markDirty(s)
}

// checkExportDrained lets the export continue if the client has read nearly all of the last piece.
// Otherwise it checks the socket again later, because not every transport reports when its client
// has read bytes.
func (s *Session) checkExportDrained() {
	if !s.runningExport.awaitsDrain {
		return
	}
	if s.conn.Buffered() > exportUnsentMax {
		s.pollSocketSoon()
		return
	}
	s.runningExport.awaitsDrain = false
	s.runningExport.outputDrained <- struct{}{}
}

// exportFailed sends an error instead of the file.
func (s *Session) exportFailed(errReply resp.Value) {
	if s.closed {
		return
	}
	s.endExport()
	s.finish(errReply)
	s.loop.markDirty(s)
}

// exportDone closes the connection, since nothing follows the file.
func (s *Session) exportDone() {
	if s.closed {
		return
	}
	s.endExport()
	s.closing = true // commands that the client has sent meanwhile are not run
	s.finish(resp.None)
	s.loop.markDirty(s)
}

func (s *Session) endExport() {
	s.runningExport = nil
	s.deferredCmd.startNanos = s.svc.mono() // the time that the client took to read the file is not part of the command's duration
	s.setFlag(flagReplica, false)
}
