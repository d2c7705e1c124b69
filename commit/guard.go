package commit

import (
	"sync/atomic"

	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
)

// GrowthGuard refuses commands that may grow the data while one of its fields is set. A command is
// refused before it is proposed, and never in apply, since the fields may differ from node to node.
type GrowthGuard struct {
	OverMaxMemory      atomic.Bool // the data exceed maxmemory, even without the values that could be offloaded to disk
	DiskSpaceLow       atomic.Bool // free disk space is below free-space-reserve
	OverQuota          atomic.Bool // the alarm NOSPACE is raised
	ForeignAlarmRaised atomic.Bool // this node, a group of one, has raised the alarm FOREIGN
	QuorumDiskFull     atomic.Bool // the voters with free disk space are not a quorum: see Group.QuorumHasDiskSpace
}

// The error replies of a GrowthGuard.
var (
	OutOfMemory         = resp.Error("OOM command not allowed when used memory > 'maxmemory'.")
	overQuotaReply      = resp.Error("NOSPACE a member's data are above quota-bytes; delete and compact, or raise it; see RAFT ALARM LIST")
	quorumDiskFullReply = resp.Error("NOSPACE the members whose disks have room are no quorum; make room on the others; see " +
		"RAFT ALARM LIST")
	noSpaceReply = resp.Error("NOSPACE free disk space is below free-space-reserve; delete or compact, or make room")
)

// Busy is the reply to writes while this node lags too far to apply them in time. A write with this
// reply was not proposed.
var Busy = resp.Error("BUSY this node has not applied yet what is committed, or has too much waiting; the command was not " +
	"applied, try again")

// Refusal returns the error for commands that may grow the data, or None if they are allowed.
func (g *GrowthGuard) Refusal() resp.Value {
	switch {
	case g.ForeignAlarmRaised.Load():
		return resp.Error("READONLY " + members.ClaimedReason)
	case g.DiskSpaceLow.Load():
		return noSpaceReply
	case g.OverQuota.Load():
		return overQuotaReply
	case g.QuorumDiskFull.Load():
		return quorumDiskFullReply
	case g.OverMaxMemory.Load():
		return OutOfMemory
	}
	return resp.None
}
