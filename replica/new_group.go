package replica

import (
	"errors"
	"path/filepath"

	"github.com/redoubt-db/redoubt/replica/disk"
	"github.com/redoubt-db/redoubt/replica/internal/raftlog"
)

// With these two steps a survivor becomes a new group, and loads its state only once.

// ApplyWholeLog stops Raft, applies the rest of the log whether it is committed or not, and makes
// the state durable. The directory must never return to its group. Close must still be called.
func ApplyWholeLog(r *Replica) error {
	r.stopOnce.Do(r.stopRaft)
	commands, err := r.readCommands(max(r.raftAppliedIndex.Load(), r.Applied())+1, r.raftLog.Summary().LastIndex)
	if err == nil {
		err = r.opts.Machine.Apply(func(yield func(uint64, []byte) bool) {
			for _, e := range commands {
				if !yield(e.Index, e.Data) {
					return
				}
			}
		})
	}
	if err != nil {
		return err
	}
	return r.opts.Machine.Sync()
}

// CreateGroup makes an empty raft directory that of a new group with one member. If its machine
// has data, Base must be called before another node joins.
func CreateGroup(raftDir string) error {
	dir, err := openRaftDir(disk.OS{}, raftDir)
	if err != nil {
		return err
	}
	defer dir.close()
	r := &Replica{}
	if r.identity, err = dir.create(newIdentity(0, false)); err != nil {
		return err
	}
	groupDir, err := dir.groupDir(r.identity.groupID)
	if err != nil {
		return err
	}
	r.raftLog, err = processEnvironment().openLog(raftlog.Options{FS: dir.fs, Dir: filepath.Join(groupDir, logName), NodeID: r.ID()})
	if err != nil {
		return err
	}
	if err := errors.Join(r.bootstrap(), r.raftLog.Close()); err != nil {
		return err
	}
	r.identity.state = formed
	return dir.save(r.identity)
}
