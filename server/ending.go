package server

import (
	"context"
	"errors"
	"time"
)

// Limits of Close.
const (
	closeMax  = 1500 * time.Millisecond // for the commands in flight to finish
	endMax    = 1200 * time.Millisecond // for all of Close, when the store cannot write
	flushMax  = 10 * time.Second        // for all of Close, when the store's disk is slow or hangs
	endsEvery = 20 * time.Millisecond   // between two checks whether the store can write
)

// ErrUnflushed is returned by Close if the node ended without flushing the store.
var ErrUnflushed = errors.New("ended without flushing the store, as its disk does not take it; nothing acknowledged is lost: the next start applies it from the log again")

// Close ends the node: it takes no new commands, replies to the commands in flight, and flushes the store. Further calls do nothing.
//
// Close takes at most two seconds, unless the disk is slow. Flushing only makes the next start quick. So if the store cannot write, Close returns ErrUnflushed without
// flushing. Goroutines that still wait for the store then end with the process.
func (srv *Server) Close() error {
	var err error
	srv.closed.Do(func() {
		done := make(chan error, 1)
		go func() { done <- srv.close() }()
		err = srv.awaitEnd(done)
	})
	return err
}

func (srv *Server) awaitEnd(done <-chan error) error {
	began := time.Now()
	tick := time.NewTicker(endsEvery)
	defer tick.Stop()
	for {
		select {
		case err := <-done:
			return err
		case <-tick.C:
		}
		if took := time.Since(began); took > flushMax || took > endMax && srv.trouble.lasts() {
			return ErrUnflushed
		}
	}
}

func (srv *Server) close() error {
	srv.log.Info("Ending: no new connections, finishing what is in flight")
	srv.probes.stop()
	if s := srv.etcd.Load(); s != nil {
		s.Close()
	}
	srv.group.Stop()
	srv.shards.Stop()
	if srv.chores != nil {
		srv.chores.end()
	}
	srv.exports.end()
	ctx, cancel := context.WithTimeout(context.Background(), closeMax)
	defer cancel()
	srv.clients.Close(ctx, func() {
		if err := srv.writer.Batcher.Drain(ctx); err != nil {
			srv.log.Warn("some writes were not decided before the end", "err", err)
		}
		srv.writer.EndBeside()
	})
	srv.writer.Batcher.Close()
	srv.clients.Changes().End()
	if srv.chores != nil {
		srv.chores.wait()
	}
	srv.shards.Wait()
	srv.backups.stop()
	srv.exports.wait()
	srv.group.HandOver()
	err := srv.replica.Close()
	srv.writer.Close()
	srv.lock.Close()
	srv.log.Info("Redoubt is now ready to exit, bye bye...")
	return err
}
