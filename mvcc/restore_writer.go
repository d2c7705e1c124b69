package mvcc

import (
	"errors"
	"syscall"
)

// restoreWriter commits the batches of RestoreIfFits. One is flushed while the next is read. If
// more of them waited in memory, the free space would not show whether another one fits.
type restoreWriter struct {
	fits    func(bytes int64) bool
	report  func(error)
	noSpace chan struct{}   // Pebble itself would repeat the flush forever
	flushed <-chan struct{} // nil before the first flush
}

func (w *restoreWriter) commit(db *rowEngine, b rowBatch) (err error) {
	if w.fits == nil {
		return db.commit(b)
	}
	if err := w.awaitFlush(); err != nil {
		return err
	}
	if !w.fits(int64(b.Len())) {
		return ErrNoSpace
	}
	if err = db.commit(b); err == nil {
		w.flushed, err = db.AsyncFlush()
	}
	return err
}

func (w *restoreWriter) awaitFlush() error {
	if w.flushed == nil {
		return nil
	}
	select {
	case <-w.flushed:
		return nil
	case <-w.noSpace:
		return ErrNoSpace
	}
}

// onError is called on Pebble's goroutines.
func (w *restoreWriter) onError(err error) {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		select {
		case w.noSpace <- struct{}{}:
		default:
		}
	}
	if w.report != nil {
		w.report(err)
	}
}
