package replica

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"syscall"

	"github.com/redoubt-db/redoubt/replica/internal/core"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
	"github.com/redoubt-db/redoubt/replica/internal/raftwire"
	"github.com/redoubt-db/redoubt/replica/internal/snapfile"
)

// This file brings a member that lacks more than the log holds up to date. The leader streams its
// pinned state. The member syncs that to a file, records it in its log and acknowledges it, and
// only then installs it. So until the machine has synced, the file is the only copy of the state
// that precedes the member's entries.

var (
	errNoSnapshot = errors.New("replica: no entry of the log corresponds to the state yet")
	errNotLeader  = errors.New("replica: a snapshot came from a node that is not the leader")
)

// startSnapshot sends the applied state to a member. The caller holds mu.
func (r *Replica) startSnapshot(node uint64) {
	if r.closed {
		return
	}
	r.workers.Go(func() {
		r.compactor.retainFor(node)
		outcome, err := r.sendSnapshot(node)
		if err != nil && !errors.Is(err, raftwire.ErrConfirmationOverdue) {
			r.compactor.releaseFor(node)
		}
		if err != nil && !stopped(r.stop) {
			r.log.Warn("The snapshot could not be sent; retrying", "to", node, "err", err)
		}
		r.core.SnapshotSent(r.lock(), node, outcome)
		r.unlock()
	})
}

func (r *Replica) sendSnapshot(node uint64) (core.SnapshotOutcome, error) {
	if r.opts.AdmitSnapshot != nil {
		if err := r.opts.AdmitSnapshot(node); err != nil {
			return core.SnapshotPostponed, err
		}
	}
	var snapshot raftmsg.Snapshot
	var source SnapshotSource
	err := r.betweenApplies(func(s raftmsg.Snapshot) (err error) {
		snapshot = s
		source, err = r.opts.Machine.Prepare()
		return err
	})
	if err != nil {
		return core.SnapshotPostponed, err
	}
	r.log.Info("Sending a snapshot to a member that needs entries which the log no longer has", "to", node, "index", snapshot.Index)
	err = r.transport.SendSnapshot(node, snapshot, func(chunks io.Writer) error {
		out := &progressWriter{chunks: chunks, replica: r, to: node}
		file := snapfile.NewWriter(out)
		if err := source.WriteTo(file, r.stop); err != nil {
			if !out.hasFailed {
				r.compactor.onStateOutgrown(node)
			}
			return err
		}
		return file.Close()
	})
	if err := errors.Join(err, source.Close()); err != nil {
		return core.SnapshotFailed, err
	}
	r.log.Info("The snapshot was sent", "to", node, "index", snapshot.Index)
	return core.SnapshotDelivered, nil
}

// progressWriter reports the bytes of a snapshot to the core.
type progressWriter struct {
	chunks  io.Writer
	replica *Replica
	to      uint64

	hasFailed bool
}

func (w *progressWriter) Write(b []byte) (int, error) {
	n, err := w.chunks.Write(b)
	w.hasFailed = w.hasFailed || err != nil
	if !w.hasFailed {
		w.replica.compactor.recordSnapshotProgress(w.to)
	}
	w.replica.mu.Lock()
	defer w.replica.mu.Unlock()
	w.replica.core.SnapshotProgress(w.to, n)
	return n, err
}

// SetSnapshotSpace records how much disk space a local member has for a snapshot. After failed
// transfers, the leader tries again as soon as that has grown.
func (r *Replica) SetSnapshotSpace(node uint64, bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.core.SetSnapshotSpace(node, bytes)
}

// LoadsSnapshot reports whether this member is receiving or installing a snapshot.
func (r *Replica) LoadsSnapshot() bool { return r.snapshotLoads.Load() > 0 }

// LacksSpaceForSnapshot reports whether this member still needs a snapshot that did not fit on its
// disk.
func (r *Replica) LacksSpaceForSnapshot() bool {
	return r.unfittingSnapshotIndex.Load() > r.lastIndex.Load()
}

// receiveSnapshot is called by the transport.
func (r *Replica) receiveSnapshot(from uint64, s raftmsg.Snapshot, file io.Reader) error {
	r.mu.Lock()
	accepts := r.core.AcceptsSnapshotFrom(from)
	r.mu.Unlock()
	if !accepts {
		return errNotLeader
	}
	r.snapshotLoads.Add(1)
	defer r.snapshotLoads.Add(-1)
	space := newSnapshotSpace(r, r.snapshotFiles.dir, 0)
	defer space.release()
	err := r.snapshotFiles.receive(s.Index, file, space.fits, func() (needed bool) {
		r.log.Info("Received a snapshot", "from", from, "index", s.Index)
		defer r.unlock()
		now := r.lock()
		accepts = r.core.AcceptsSnapshotFrom(from)
		return r.core.ReceiveSnapshot(now, from, s)
	})
	if err == nil && !accepts {
		err = errNotLeader
	}
	if fileErr := (*fs.PathError)(nil); errors.As(err, &fileErr) {
		r.log.Warn("A snapshot could not be stored; the leader sends it again", "err", err)
	}
	lacksSpace := errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
	if lacksSpace {
		r.unfittingSnapshotIndex.Store(s.Index)
	} else if err == nil {
		r.unfittingSnapshotIndex.Store(0)
	}
	if lacksSpace && r.opts.OnNoSpaceForSnapshot != nil {
		r.opts.OnNoSpaceForSnapshot()
	}
	if err != nil {
		return fmt.Errorf("receive the snapshot of index %d: %w", s.Index, err)
	}
	return nil
}

// installSnapshot brings the machine up to the log's snapshot, and frees the space of its file.
func (r *Replica) installSnapshot(s *raftmsg.Snapshot) error {
	r.snapshotLoads.Add(1)
	defer r.snapshotLoads.Add(-1)
	if s.MachineIndex > r.machineIndex {
		space := newSnapshotSpace(r, r.opts.MachineDir, s.Index)
		defer space.release()
		if err := r.recoverMachine(s.Index, space); err != nil {
			return fmt.Errorf("install the snapshot of index %d: %w", s.Index, err)
		}
		r.machineIndex = s.MachineIndex
	}
	r.appliedIndex.Store(max(s.Index, r.machineIndex))
	if err := r.opts.Machine.Sync(); err != nil {
		return fmt.Errorf("sync the snapshot of index %d: %w", s.Index, err)
	}
	if err := r.raftLog.Trim(s.Index); err != nil {
		return err
	}
	if err := errors.Join(r.snapshotFiles.empty(s.Index), r.snapshotFiles.removeBefore(s.Index)); err != nil {
		r.log.Warn("The file of an installed snapshot still takes space", "index", s.Index, "err", err)
	}
	return nil
}

// recoverMachine loads the file of a snapshot. The old state serves stale reads and backups
// meanwhile, for as long as the disk has space for it. Only trying shows that, since the engine
// compresses. Nothing else needs the old state: a restart would load the file again.
func (r *Replica) recoverMachine(index uint64, space *snapshotSpace) error {
	machine, canReplace := r.opts.Machine.(InPlaceRecoverer)
	if !canReplace {
		return r.snapshotFiles.read(index, func(stream io.Reader) error { return r.opts.Machine.Recover(stream, r.stop) })
	}
	if r.opts.InMemory { // there is no memory for both
		return r.snapshotFiles.read(index, func(stream io.Reader) error { return machine.RecoverInPlace(stream, r.stop) })
	}
	if space.fits(0) {
		err := r.snapshotFiles.read(index, func(stream io.Reader) error { return machine.RecoverIfFits(stream, r.stop, space.fits) })
		if !machine.IsNoSpace(err) {
			return err
		}
	}
	if space.enlarge(); space.err != nil {
		return space.err
	}
	r.log.Warn("Deleting the old state before loading the snapshot, since the disk has no space for both")
	return r.snapshotFiles.read(index, func(stream io.Reader) error { return machine.RecoverInPlace(stream, r.stop) })
}
