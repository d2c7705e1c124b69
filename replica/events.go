package replica

import "github.com/lni/dragonboat/v4/raftio"

// systemListener receives the events of this node except elections, on one goroutine of
// dragonboat's.
type systemListener struct{ replica *Replica }

var _ raftio.ISystemEventListener = systemListener{}

// MembershipChanged is called when a change was applied here.
func (l systemListener) MembershipChanged(raftio.NodeInfo) {
	l.replica.ticker.wake()
	if l.replica.opts.OnMembershipChange != nil {
		l.replica.opts.OnMembershipChange()
	}
}

// NodeDeleted is called when this node has applied its own removal.
func (l systemListener) NodeDeleted(raftio.NodeInfo) { l.replica.MarkRemoved() }

// SendSnapshotStarted and the next two report snapshots for members that were away for too long.
func (l systemListener) SendSnapshotStarted(s raftio.SnapshotInfo) {
	l.replica.log.Info("Sending a snapshot to a member that lacks more than the log holds", "to", s.ReplicaID, "index", s.Index)
}

// SendSnapshotCompleted: see SendSnapshotStarted.
func (l systemListener) SendSnapshotCompleted(s raftio.SnapshotInfo) {
	l.replica.log.Info("The snapshot was sent", "to", s.ReplicaID, "index", s.Index)
}

// SendSnapshotAborted: see SendSnapshotStarted. Raft tries again by itself.
func (l systemListener) SendSnapshotAborted(s raftio.SnapshotInfo) {
	l.replica.log.Warn("The snapshot could not be sent; it is tried again", "to", s.ReplicaID, "index", s.Index)
}

// SnapshotReceived is called when a snapshot from another member is on disk.
func (l systemListener) SnapshotReceived(s raftio.SnapshotInfo) {
	l.replica.log.Info("Received a snapshot", "from", s.From, "index", s.Index)
}

// SnapshotRecovered is called when the machine has installed a snapshot.
func (l systemListener) SnapshotRecovered(s raftio.SnapshotInfo) { l.replica.advanceApplied(s.Index) }

// The other events are not used.

func (systemListener) NodeHostShuttingDown()                       {}
func (systemListener) NodeUnloaded(raftio.NodeInfo)                {}
func (systemListener) NodeReady(raftio.NodeInfo)                   {}
func (systemListener) ConnectionEstablished(raftio.ConnectionInfo) {}
func (systemListener) ConnectionFailed(raftio.ConnectionInfo)      {}
func (systemListener) SnapshotCreated(raftio.SnapshotInfo)         {}
func (systemListener) SnapshotCompacted(raftio.SnapshotInfo)       {}
func (systemListener) LogCompacted(raftio.EntryInfo)               {}
func (systemListener) LogDBCompacted(raftio.EntryInfo)             {}
