package server

import "github.com/redoubt-db/redoubt/internal/memory"

// releaseMemoryWhenIdle returns unneeded memory to the system when the server has been idle for
// some seconds. It does so on another goroutine, since it may flush the store, which waits for the
// disk.
func (ma *maintenance) releaseMemoryWhenIdle() {
	s := ma.idleDetector.Tick(ma.srv.machine.ReleasableBytes())
	if s == (memory.ReleasePlan{}) || ma.releasingMemoryOrDisk.Swap(true) {
		return
	}
	ma.done.Go(func() {
		defer ma.releasingMemoryOrDisk.Store(false)
		ma.srv.releaseMemory(s, ma.stopping)
	})
}

// releaseMemory returns the memory in s to the system. It may wait for the disk. Closing stop
// aborts it.
func (srv *Server) releaseMemory(s memory.ReleasePlan, stop <-chan struct{}) {
	if err := s.Run(func() error { return srv.machine.ReleaseMemory(stop) }); err != nil {
		srv.log.Debug("could not release the memtables", "err", err) // a snapshot is being loaded, or the server is shutting down
	}
}
