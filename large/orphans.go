package large

import (
	"hash/crc32"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/sm"
)

// Time is frozen in a database that a job has locked. If the job's process dies, the lock would
// last until it times out. So the upper half of a job's ID identifies its process, and the leader
// aborts the jobs of a process that has exited. Aborting a job that still runs is safe: it tries
// again.

func runTag(runID string) uint64 { return uint64(crc32.ChecksumIEEE([]byte(runID))) }

// BelongsTo reports whether a job was started by the process with a run ID.
func BelongsTo(job uint64, runID string) bool { return job>>32 == runTag(runID) }

// Abort proposes to release the locks and the staged keys of a job. It calls done with the outcome.
func Abort(w *commit.Writer, job uint64, done func(reply []byte, failed bool)) {
	submit(w, sm.AppendAbortJob(nil, job), done)
}
