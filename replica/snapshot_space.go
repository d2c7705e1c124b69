package replica

import "errors"

// Entries arrive while a snapshot is loaded, and a failed write of the log would stop the node. So
// the load leaves a margin. That is borrowed, so that all the space that was free can go to the
// state. But it is at least a multiple of the log's growth between two checks.
const (
	snapshotMarginBytesMin = 1 << 20
	snapshotMarginBytesMax = 60 << 20
	logGrowthFactor        = 2
)

// snapshotSpace decides whether the next part of a snapshot's file, or of its state, fits on disk.
type snapshotSpace struct {
	replica *Replica
	dir     string
	index   uint64 // of the snapshot; 0 until its file is in the log

	logBytes    int64 // at the last check
	marginBytes int64
	isEnlarged  bool
	giveBack    func() // nil unless space was borrowed
	err         error  // of the log
}

func newSnapshotSpace(r *Replica, dir string, index uint64) *snapshotSpace {
	return &snapshotSpace{replica: r, dir: dir, index: index, logBytes: r.raftLog.Bytes()}
}

func (s *snapshotSpace) fits(bytes int64) bool {
	logBytes := s.replica.raftLog.Bytes()
	s.marginBytes, s.logBytes = max(s.marginBytes, logGrowthFactor*(logBytes-s.logBytes)), logBytes
	if s.hasFree(bytes + snapshotMarginBytesMax) {
		return true
	}
	s.enlarge()
	return s.err == nil && s.hasFree(bytes+min(max(s.marginBytes, snapshotMarginBytesMin), snapshotMarginBytesMax))
}

func (s *snapshotSpace) hasFree(bytes int64) bool {
	free, err := s.replica.opts.FS.FreeBytes(s.dir)
	return err != nil || free >= uint64(bytes)
}

// enlarge borrows space, and removes the entries that the snapshot replaces.
func (s *snapshotSpace) enlarge() {
	if s.isEnlarged {
		return
	}
	r, borrowed := s.replica, int64(0)
	if r.opts.BorrowSpace != nil {
		borrowed, s.giveBack = r.opts.BorrowSpace()
	}
	if s.index > 0 {
		s.err = errors.Join(r.raftLog.AwaitSync(), r.raftLog.Trim(s.index))
	}
	s.isEnlarged, s.marginBytes, s.logBytes = true, max(s.marginBytes, borrowed), r.raftLog.Bytes()
}

func (s *snapshotSpace) release() {
	if s.giveBack != nil {
		s.giveBack()
	}
}
