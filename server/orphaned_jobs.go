package server

import (
	"slices"

	"github.com/redoubt-db/redoubt/large"
)

// orphanedJobs returns the background requests that lock a database although their process has
// exited.
func (srv *Server) orphanedJobs() (jobs []uint64) {
	if srv.machine.RLock() {
		jobs = srv.machine.Space().LockingJobs(srv.clock.Estimate())
	}
	if srv.machine.RUnlock(); len(jobs) == 0 {
		return nil
	}
	exited, isAlone := srv.group.ExitedRunIDs(), len(srv.group.AllMembers()) == 1
	return slices.DeleteFunc(jobs, func(job uint64) bool {
		if isAlone {
			return large.BelongsTo(job, srv.runID)
		}
		return !slices.ContainsFunc(exited, func(runID string) bool { return large.BelongsTo(job, runID) })
	})
}

// abortOrphanedJobs lets time continue before the first client reads. A failure is harmless, since
// the locks time out.
func (srv *Server) abortOrphanedJobs() {
	for _, job := range srv.orphanedJobs() {
		done := make(chan struct{})
		large.Abort(srv.writer, job, func([]byte, bool) { close(done) })
		<-done
	}
}

// abortOrphans proposes to abort them, and reports whether there were any.
func (ma *maintenance) abortOrphans() bool {
	jobs := ma.srv.orphanedJobs()
	for _, job := range jobs {
		ma.pendingProposals.Add(1)
		large.Abort(ma.srv.writer, job, func([]byte, bool) { ma.pendingProposals.Add(-1) })
	}
	return len(jobs) > 0
}
