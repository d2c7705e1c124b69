package members

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/members/internal/lifecycle"
)

// pledgeFile is the content of the file PLEDGED, as JSON. See lifecycle's majority.go.
type pledgeFile struct {
	NodeID   uint64           `json:"node"` // the file is void once the directory is another member's
	GroupID  uint64           `json:"group"`
	Survivor lifecycle.Member `json:"survivor"`
}

// loadPledge continues the pledge of an earlier process. It is called before Raft starts.
func (l *Lifecycle) loadPledge(groupID, nodeID uint64) error {
	dir := l.g.DataDir
	path := filepath.Join(dir, datadir.Pledged)
	text, err := os.ReadFile(path)
	var f pledgeFile
	parseErr := json.Unmarshal(text, &f)
	l.pledge = lifecycle.Member{}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case nodeID != 0 && (parseErr != nil || f.Survivor.ID == 0):
		return datadir.DamageError(dir, path+" is damaged")
	case nodeID == 0 || f.NodeID != nodeID || f.GroupID != groupID:
		return datadir.Remove(dir, datadir.Pledged)
	}
	l.pledge = f.Survivor
	return nil
}

// setPledge makes, changes or ends this node's pledge. One to itself needs no file, since a restart
// ends its backing.
func (l *Lifecycle) setPledge(survivor lifecycle.Member) (err error) {
	g := l.g
	if survivor.ID == l.pledge.ID {
		return nil
	}
	if survivor.ID == 0 || survivor.ID == g.replica.ID() {
		err = datadir.Remove(g.DataDir, datadir.Pledged)
	} else {
		text, _ := json.Marshal(pledgeFile{NodeID: g.replica.ID(), GroupID: g.replica.Cluster(), Survivor: survivor})
		err = datadir.WriteAtomic(filepath.Join(g.DataDir, datadir.Pledged), append(text, '\n'))
	}
	if err != nil {
		return err
	}
	l.pledge = survivor
	g.replica.Isolate(survivor.ID != 0)
	return nil
}
