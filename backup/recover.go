package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"time"

	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/sm"
)

// raftBefore is the directory in which Recover leaves the log of the old group.
const raftBefore = datadir.RaftBeforeRecover

// Recovered describes what Recover did.
type Recovered struct {
	Cluster  uint64 // the group that the directory belonged to
	Revision uint64 // the newest revision that was recovered
	Applied  uint64 // index of the last entry that was applied
	Behind   int    // entries that were applied although only a quorum could confirm that they were committed
	Skipped  bool

	// IsKeyless says that the node has run in memory, and left only its users and settings.
	IsKeyless bool

	// LostValues counts the values of a cache whose only copy was damaged, including old versions.
	// If there are any, all history was compacted, and DroppedKeys keys were deleted.
	LostValues, DroppedKeys int
	// AbandonedEntries were not applied, since the first of them reads such a value.
	AbandonedEntries int
}

// Recover turns the directory of one node of a lost group into a single-node group with a new
// identity. It keeps the whole state and log. That includes entries at the end of the log that this
// node does not know to be committed: it would also have kept them if it had been elected.
//
// skip is the index of an entry to omit because the state machine cannot apply it; 0 omits none.
// bump is the number of revisions to skip, since the lost members may have used them. The steps
// are:
//
//	apply raft/ to data/; write UNFINISHED; rename raft/; make data/ the base of a new log;
//	remove MEMBERS; create a new raft/
//
// If it is interrupted after UNFINISHED was written, run it again: it continues from there.
func (t Tool) Recover(dir string, skip, bump uint64) (r Recovered, err error) {
	if _, err := os.Stat(filepath.Join(dir, datadir.Unfinished)); err != nil { // if the marker exists, raft/ may have been renamed already
		if err := checkNodeDir(dir); err != nil {
			return r, err
		}
	}
	lock, err := datadir.Lock(dir)
	if err != nil {
		return r, err
	}
	defer lock.Close()
	if err := datadir.CheckFormat(dir); err != nil {
		return r, err
	}
	resuming, err := unfinishedRecovery(dir)
	if err != nil {
		return r, err
	}
	if !resuming {
		t.reportProgress("applying the log", 0, 0)
		if r, err = t.applyWholeLog(dir, skip); err != nil {
			return r, err
		}
		if skip != 0 && !r.Skipped {
			return r, fmt.Errorf("entry %d is not among the unapplied entries; nothing "+
				"was left out", skip)
		}
	}
	t.reportProgress("making the new cluster", 0, 0)
	return r, t.startNewLog(dir, bump, &r)
}

// unfinishedRecovery reports whether an earlier run was interrupted when only the last steps were
// left.
func unfinishedRecovery(dir string) (bool, error) {
	text, err := os.ReadFile(filepath.Join(dir, datadir.Unfinished))
	switch {
	case err == nil && string(text) == datadir.RecoverMark:
		return true, nil
	case err == nil:
		return false, fmt.Errorf("%s is half made by redoubt restore: remove it and restore again", dir)
	case !errors.Is(err, fs.ErrNotExist):
		return false, err
	}
	if _, err := os.Stat(filepath.Join(dir, raftBefore)); err == nil {
		return false, fmt.Errorf("%s holds %s of an earlier recovery: remove it, or move it away", dir, raftBefore)
	}
	return false, nil
}

// applyWholeLog applies the whole log.
func (t Tool) applyWholeLog(dir string, skip uint64) (r Recovered, err error) {
	id, known, err := replica.ReadIdentity(filepath.Join(dir, datadir.Raft))
	if err != nil {
		return r, err
	}
	if !known || id.IsFirstStartup {
		return r, fmt.Errorf("the node in %s never belonged to a cluster: there is nothing to recover", dir)
	}
	if t.isRecovering = true; t.TruncateLog { // the node must not return to its group with the shorter log
		if err := datadir.MarkDamaged(dir, "redoubt recover --truncate-log has not finished"); err != nil {
			return r, err
		}
	}
	node, err := t.open(dir, skip)
	if err != nil {
		return r, err
	}
	uncommitted, err := node.replay()
	r.Cluster, r.Behind, r.IsKeyless = id.GroupID, len(uncommitted), node.machine.isKeyless
	if err = errors.Join(err, node.replica.Close()); err == nil {
		err = node.machine.Apply(entriesOf(uncommitted))
	}
	if err == nil && t.TruncateLog {
		r.DroppedKeys, r.LostValues, err = t.dropLostValues(node.machine.Space().Store)
	}
	if err == nil {
		store := node.machine.Space().Store
		r.Revision = store.Revision()
		r.Applied = store.Applied()
		r.Skipped, r.AbandonedEntries = node.machine.entrySkipped, node.machine.abandonedEntries
		r.Behind = max(0, r.Behind-r.AbandonedEntries)
	}
	return r, errors.Join(err, node.machine.Machine.Close())
}

func entriesOf(list []replica.Entry) iter.Seq2[uint64, []byte] {
	return func(yield func(uint64, []byte) bool) {
		for _, e := range list {
			if !yield(e.Index, e.Data) {
				return
			}
		}
	}
}

// startNewLog makes the state the base of a new log. It may be repeated until it succeeds. In that
// case more than bump revisions may be skipped, which is harmless.
func (t Tool) startNewLog(dir string, bump uint64, r *Recovered) error {
	path := func(name string) string { return filepath.Join(dir, name) }
	if err := datadir.WriteAtomic(path(datadir.Unfinished), []byte(datadir.RecoverMark)); err != nil {
		return err
	}
	_, err := os.Stat(path(raftBefore))
	if errors.Is(err, fs.ErrNotExist) {
		err = os.Rename(path(datadir.Raft), path(raftBefore))
	} else if err == nil {
		err = os.RemoveAll(path(datadir.Raft)) // an incomplete new one
	}
	if err == nil {
		err = datadir.Sync(dir)
	}
	if o := (mvcc.Options{OnError: t.failOnWriteErrors(dir, nil)}); err == nil && t.ResetClock {
		err = sm.RewindClock(path(datadir.Data), o, bump, time.Now().UnixMilli())
	} else if err == nil && t.KeepSource {
		err = sm.RebaseWithSource(path(datadir.Data), o, bump)
	} else if err == nil {
		err = sm.Rebase(path(datadir.Data), o, bump)
	}
	if err == nil {
		err = os.RemoveAll(path(datadir.Members))
	}
	if err == nil { // damage that remains is found again
		err = os.RemoveAll(path(datadir.Damaged))
	}
	if err != nil {
		return err
	}
	if t.LeaveUnopened {
		if err := replica.CreateGroup(path(datadir.Raft)); err != nil {
			return err
		}
		return markComplete(dir)
	}
	node, err := t.open(dir, 0)
	if err != nil {
		return err
	}
	r.Revision = node.machine.Space().Store.Revision() - bump
	if err := errors.Join(node.beginLog(), node.close()); err != nil {
		return err
	}
	return markComplete(dir)
}
