package replica

import (
	"path/filepath"
	"strings"

	"github.com/redoubt-db/redoubt/replica/disk"
	"github.com/redoubt-db/redoubt/replica/internal/core"
	"github.com/redoubt-db/redoubt/replica/internal/raftlog"
)

// ReadCommitIndex returns the last entry that the log in a raft directory knows to be committed,
// or 0 if that log cannot be read. No replica may have the directory open.
func ReadCommitIndex(dir string) uint64 {
	id, _, err := ReadIdentity(dir)
	if err != nil || id.IsFirstStartup {
		return 0
	}
	groupDir, err := (&raftDir{fs: disk.OS{}, dir: dir}).groupDir(id.GroupID)
	if err != nil {
		return 0
	}
	summary, _ := raftlog.ReadSummary(filepath.Join(groupDir, logName), id.NodeID)
	return max(summary.State.Commit, summary.Snapshot.Index)
}

// ReportsAhead reports whether the reason given to Options.OnFatal says that this member has
// committed entries which its leader lacks.
func ReportsAhead(reason string) bool { return strings.Contains(reason, core.ErrAhead.Error()) }
