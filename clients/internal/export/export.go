// Package export answers SYNC and PSYNC with a copy of all data. The node writes the file, and this
// package sends it at the pace of the client.
//
// Each transfer has one goroutine, and a second one that sends keepalives until the file is
// written. Both exit at Transfer.Cancel, or when Env.Context ends.
package export

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/resp"
)

// Env is what the commands use of a node.
type Env struct {
	Context  context.Context
	Log      *slog.Logger
	Position func() (cluster, appliedIndex uint64)
}

// Session is the connection that has sent a command. Except for Post, its methods are called on its
// loop.
type Session interface {
	Replconf() *Options
	// BeginExport stops the session until EndExport.
	BeginExport(t *Transfer) (clientID uint64, write WriteFile)
	Post(f func()) // runs f on the loop
	Send(b []byte) // does not retain b
	// EndExport sends an error instead of the file. With resp.None it closes the connection, since
	// nothing follows the file.
	EndExport(errReply resp.Value)
}

// WriteFile writes all data to a file in the format of Redis, or returns an error reply. It blocks
// until it is done or ctx ends.
type WriteFile func(ctx context.Context, noKeys bool) (file io.ReadSeekCloser, errReply resp.Value)

// Limits of sending an export.
const (
	exportKeepaliveInterval = 5 * time.Second // between the newlines that tell the client to wait while the file is written
	exportIdleMax           = time.Minute     // for the client to read a piece; the default of Redis' repl-timeout
	exportPieceBytes        = 256 << 10       // bytes read from the file and sent at a time
	exportUnsentMax         = 64 << 10        // the next piece is read when at most this many bytes of the last one are unsent
)

// Transfer is a copy of all data that is being sent to a client. Its goroutine asks the node to
// write the file, and passes it to the session's loop piece by piece.
type Transfer struct {
	session     Session
	replyPrefix string // sent before the file's length

	ctx           context.Context // canceled when the client disconnects, or the service closes
	cancel        context.CancelFunc
	outputDrained chan struct{} // signalled when the client has read nearly all of the last piece

	awaitsDrain bool // the goroutine waits for outputDrained. Only the session's loop uses this field
}

// run sends the file, on the export's own goroutine. While the file is being written, the client
// gets newlines as keepalives.
func (t *Transfer) run(log *slog.Logger, clientID uint64, write WriteFile, noKeys bool) {
	defer t.cancel()
	endPings := repeat(exportKeepaliveInterval, func() {
		t.session.Post(func() { t.session.Send([]byte("\n")) })
	})
	file, errReply := write(t.ctx, noKeys)
	endPings()
	if !errReply.IsNone() {
		t.session.Post(func() { t.session.EndExport(errReply) })
		return
	}
	defer file.Close()
	if err := t.send(file); err != nil {
		log.Warn("sending a copy of the data to a client failed", "client", clientID, "err", err)
	}
	t.session.Post(func() { t.session.EndExport(resp.None) })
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
func (t *Transfer) send(file io.ReadSeeker) error {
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
		t.session.Post(func() {
			t.awaitsDrain = true
			t.session.Send(next)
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
func (t *Transfer) awaitDrained() error {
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

// Cancel ends the transfer to a client that has disconnected.
func (t *Transfer) Cancel() { t.cancel() }

// CheckDrained lets the transfer continue if the client has read nearly all of the last piece. It
// reports whether the transfer still waits for that. The session's loop calls it.
func (t *Transfer) CheckDrained(unsentBytes int) (waits bool) {
	if t.awaitsDrain && unsentBytes <= exportUnsentMax {
		t.awaitsDrain = false
		t.outputDrained <- struct{}{}
	}
	return t.awaitsDrain
}
