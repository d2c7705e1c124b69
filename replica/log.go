package replica

import (
	"errors"
	"fmt"

	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"
	"github.com/lni/vfs"

	"github.com/redoubt-db/redoubt/replica/internal/raftlog"
)

// logName is the directory of the log, below the one that dragonboat names after the host and the
// cluster.
const logName = "log"

// logFactory creates the log in which dragonboat keeps Raft's entries.
type logFactory struct {
	watch    *diskWatch
	onCreate func(*raftlog.Log)
	onSaved  func([]raftpb.Update)
}

var _ config.LogDBFactory = logFactory{}

// Name is written into dragonboat's flag file. A directory with another name is refused.
func (logFactory) Name() string { return raftlog.Name }

// Create is called by dragonboat when it starts.
func (f logFactory) Create(c config.NodeHostConfig, _ config.LogDBCallback, dirs, _ []string) (raftio.ILogDB, error) {
	log, err := openLog(c.Expert.FS, c.Expert.FS.PathJoin(dirs[0], logName))
	if err != nil {
		return nil, err
	}
	f.onCreate(log)
	return &watchedLog{log, f.watch, f.onSaved}, nil
}

func openLog(fs vfs.FS, dir string) (*raftlog.Log, error) {
	l, err := raftlog.Open(raftlog.Options{FS: fs, Dir: dir})
	switch {
	case err == nil:
		return l, nil
	case errors.Is(err, raftlog.ErrDamaged):
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	case errors.Is(err, raftlog.ErrNewer):
		return nil, fmt.Errorf("%w: %w", ErrNewer, err)
	}
	return nil, err
}
