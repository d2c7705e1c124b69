package server

import (
	"context"
	"errors"
	"time"
)

// Limits of Close.
const (
	drainTimeout              = 1500 * time.Millisecond // for the commands in flight to finish
	closeTimeoutOnWriteErrors = 1200 * time.Millisecond // for all of Close, when the store cannot write
	closeTimeout              = 10 * time.Second        // for all of Close, when the store's disk is slow or hangs
	closePollInterval         = 20 * time.Millisecond   // between two checks whether the store can write
)

// ErrUnflushed is returned by Close if the node stopped without flushing the store.
var ErrUnflushed = errors.New("ended without flushing the store, as its disk does not take it; nothing acknowledged is lost: the next " +
	"start applies it from the log again")

// Close shuts the node down: it accepts no new commands, replies to those in flight, and flushes
// the store. Further calls do nothing.
//
// Close takes at most two seconds, unless the disk is slow. Flushing only speeds up the next
// startup. So if the store cannot write, Close returns ErrUnflushed without flushing. Goroutines
// that still wait for the store then remain until the process exits.
func (srv *Server) Close() error {
	var err error
	srv.closeOnce.Do(func() {
		done := make(chan error, 1)
		go func() { done <- srv.close() }()
		err = srv.awaitClose(done)
	})
	return err
}

func (srv *Server) awaitClose(done <-chan error) error {
	began := time.Now()
	tick := time.NewTicker(closePollInterval)
	defer tick.Stop()
	for {
		select {
		case err := <-done:
			return err
		case <-tick.C:
		}
		if took := time.Since(began); took > closeTimeout || took > closeTimeoutOnWriteErrors && srv.writeErrors.ongoing() {
			return ErrUnflushed
		}
	}
}

func (srv *Server) close() error {
	srv.log.Info("Shutting down: refusing new connections, finishing requests in flight")
	srv.monitoringServer.stop()
	if s := srv.etcd.Load(); s != nil {
		s.Close()
	}
	srv.group.Stop()
	srv.shards.Stop()
	if srv.maintenance != nil {
		srv.maintenance.stop()
	}
	srv.exports.stop()
	ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	srv.clients.Close(ctx, func() {
		if err := srv.writer.Batcher.Drain(ctx); err != nil {
			srv.log.Warn("the outcome of some writes was still unknown at shutdown", "err", err)
		}
		srv.writer.StopBackgroundSync()
	})
	uploader := srv.backupUploader.Load()
	if uploader != nil {
		uploader.Stop(finalUploadTimeout)
	}
	srv.writer.Batcher.Close()
	srv.clients.Changes().Close()
	if srv.maintenance != nil {
		srv.maintenance.wait()
	}
	srv.shards.Wait()
	if uploader != nil {
		uploader.Wait()
	}
	srv.backups.stop()
	srv.exports.wait()
	srv.group.HandOver()
	err := srv.replica.Close()
	srv.writer.Close()
	srv.dirLock.Close()
	srv.log.Info("Redoubt is now ready to exit, bye bye...")
	return err
}
