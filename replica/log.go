package replica

import (
	"errors"
	"fmt"

	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"

	"github.com/redoubt-db/redoubt/replica/internal/raftlog"
)

// logName is the directory of the log, below the one that dragonboat names after the host and the
// cluster.
const logName = "log"

// logFactory creates the log in which dragonboat keeps Raft's entries.
type logFactory struct {
	saveTimes *saveTimeTracker
	options   raftlog.Options // without FS and RaftDir
	onCreate  func(*raftlog.Log) error
	onSaved   func([]raftpb.Update)
}

var _ config.LogDBFactory = logFactory{}

// Name is written into dragonboat's flag file. A directory with another name is refused.
func (logFactory) Name() string { return raftlog.Name }

// Create is called by dragonboat when it starts.
func (f logFactory) Create(c config.NodeHostConfig, _ config.LogDBCallback, dirs, _ []string) (raftio.ILogDB, error) {
	f.options.FS, f.options.Dir = c.Expert.FS, c.Expert.FS.PathJoin(dirs[0], logName)
	log, err := openLog(f.options)
	if err != nil {
		return nil, err
	}
	if err := f.onCreate(log); err != nil {
		return nil, errors.Join(err, log.Close())
	}
	return &timedLog{log, f.saveTimes, f.onSaved}, nil
}

func (r *Replica) logFactory() logFactory {
	options := raftlog.Options{DeferSyncs: r.opts.DeferSyncs, PageCacheID: r.opts.PageCacheID, SyncDelay: r.opts.SyncDelay}
	return logFactory{saveTimes: &r.diskSaveTimes, options: options, onSaved: r.onSaved, onCreate: func(l *raftlog.Log) error {
		r.raftLog = l
		return r.openLostTail()
	}}
}

func fatalLogError(err error) { fatal("raft's log: "+err.Error(), "log") }

func openLog(o raftlog.Options) (*raftlog.Log, error) {
	l, err := raftlog.Open(o)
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
