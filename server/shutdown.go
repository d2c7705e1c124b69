package server

import (
	"context"
	"errors"
	"sync"
	"time"
)

// Limits of Close.
const (
	drainTimeout              = 1500 * time.Millisecond // for the writes in flight to finish
	disconnectTimeout         = 1800 * time.Millisecond // for clients to read their last replies
	closeTimeoutOnWriteErrors = 1200 * time.Millisecond // for all of Close, when the store cannot write
	closeTimeout              = 10 * time.Second        // for all of Close, when the store's disk is slow or hangs
	closePollInterval         = 20 * time.Millisecond   // between two checks whether the store can write
)

// ErrUnflushed is returned by Close if the node stopped without flushing the store.
var ErrUnflushed = errors.New("ended without flushing the store, as its disk does not take it; nothing acknowledged is lost: the next " +
	"start applies it from the log again")

// Close shuts the node down after shutdown-delay: it accepts no new commands, replies to those in
// flight, and flushes the store. Further calls do nothing.
//
// After the delay, Close takes at most two seconds, unless the disk is slow, or a surplus voter has
// to wait for its removal. Flushing only speeds up the next startup. So if the store cannot write,
// Close returns ErrUnflushed without flushing. Goroutines that still wait for the store then remain
// until the process exits. With keep-redis-files, Close also waits for the last save, as long as
// that makes progress, and returns its error.
func (srv *Server) Close() error {
	isFirst := false
	srv.closeOnce.Do(func() { // waiting for a Once would stop the clock of a simulation
		isFirst = true
		srv.closing.Add(1)
	})
	if !isFirst {
		srv.closing.Wait()
		return nil
	}
	defer srv.closing.Done()
	defer srv.monitoringServer.stop()
	srv.delayShutdown()
	done := make(chan error, 1)
	go func() { done <- srv.close() }()
	return srv.awaitClose(done)
}

func (srv *Server) awaitClose(done <-chan error) error {
	began, savedBytes := time.Now(), srv.exports.writtenBytes.Load()
	tick := time.NewTicker(closePollInterval)
	defer tick.Stop()
	for {
		select {
		case err := <-done:
			return err
		case <-tick.C:
		}
		if bytes := srv.exports.writtenBytes.Load(); bytes != savedBytes {
			began, savedBytes = time.Now(), bytes
		}
		if took := time.Since(began); took > closeTimeout || took > closeTimeoutOnWriteErrors && srv.writeErrors.ongoing() {
			return ErrUnflushed
		}
	}
}

// delayShutdown keeps the node serving for shutdown-delay, while /readyz fails.
func (srv *Server) delayShutdown() {
	delay := time.Duration(srv.conf.Int("shutdown-delay")) * time.Second
	srv.readiness.shutdownAtNanos.Store(srv.mono() + int64(delay))
	srv.stopping.Store(true)
	if delay == 0 || srv.state.IsStarting() || srv.skipsShutdownDelay.Load() {
		return
	}
	srv.log.Info("Failing /readyz, and serving clients until shutdown-delay is over", "delay", delay)
	for end := time.Now().Add(delay); time.Now().Before(end) && !srv.skipsShutdownDelay.Load(); {
		// Cluster clients ignore /readyz, and move when they next read the slot map.
		if srv.admin.ClusterEnabled() && srv.group.HasServingSuccessor() {
			srv.group.HandOver()
		}
		time.Sleep(closePollInterval)
	}
}

// close answers the clients, transfers the leadership, and disconnects the clients, in this order.
// If the transfer came first, clients that learn of a new master would drop connections with writes
// in flight, and send those again. If it came last, they would reconnect to this node.
func (srv *Server) close() error {
	srv.log.Info("Shutting down: refusing new connections, finishing requests in flight")
	start := time.Now()
	srv.monitoringServer.serveOnlyProbes()
	var etcdClosed sync.WaitGroup
	if s := srv.etcd.Load(); s != nil {
		etcdClosed.Go(s.Close)
	}
	if srv.maintenance != nil {
		srv.maintenance.stop()
	}
	srv.exports.stop()
	var saveErr error
	saveRedisFiles := sync.OnceFunc(func() {
		began := time.Now()
		saveErr = srv.redisFiles.stop()
		start = start.Add(time.Since(began)) // the other steps keep their time
	})
	awaitClients := srv.clients.Close(func() {
		srv.group.Stop()
		srv.shards.Stop()
		etcdClosed.Wait()
		srv.awaitWrites(start.Add(drainTimeout))
		srv.continuousBackup.stop()
		srv.writer.Batcher.Close()
		srv.group.HandOver()
		if srv.redisFiles.savesBeforeDisconnect() {
			saveRedisFiles()
		}
	})
	srv.closeSentinelPort(start.Add(drainTimeout))
	srv.clients.Changes().Close()
	srv.group.Leave()
	if srv.maintenance != nil {
		srv.maintenance.wait()
	}
	srv.cacheDisk.Wait()
	srv.shards.Wait()
	srv.continuousBackup.wait()
	srv.admin.Stop()
	saveRedisFiles()
	srv.exports.wait()
	select {
	case <-srv.replica.Removed():
		time.Sleep(removedGrace - time.Since(start))
	default:
	}
	err := srv.replica.Close()
	ctx, cancel := context.WithDeadline(context.Background(), start.Add(disconnectTimeout))
	defer cancel()
	awaitClients(ctx)
	srv.writer.Close()
	srv.dirLock.Close()
	srv.log.Info("Redoubt has stopped")
	return errors.Join(err, saveErr)
}

// awaitWrites returns when the writes in flight are decided and synced, or at the deadline.
func (srv *Server) awaitWrites(deadline time.Time) {
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	if err := srv.writer.Batcher.Drain(ctx); err != nil {
		srv.log.Warn("the outcome of some writes was still unknown at shutdown", "err", err)
	}
	srv.writer.StopBackgroundSync()
}
