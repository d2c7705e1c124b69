package backup

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/sm"
)

// TakeDir backs up a directory on which no server runs, as of a revision; 0 is the newest. The
// backup has the entries that the node knows to be committed.
func (t Tool) TakeDir(dir string, revision uint64, file string, w io.Writer) (h Header, err error) {
	lock, err := lockExisting(dir)
	if err != nil {
		return h, err
	}
	defer lock.Close()
	if datadir.Has(filepath.Join(dir, datadir.Data), sm.KeylessName) {
		return h, fmt.Errorf("%s has no keys, since its node has run with durability memory: back up a running member with --from", dir)
	}
	node, err := t.open(dir, 0)
	if err != nil {
		return h, err
	}
	defer func() { err = errors.Join(err, node.close()) }()
	if _, err := node.replay(); err != nil {
		return h, err
	}
	from, err := pinState(node, revision)
	if err != nil {
		return h, err
	}
	defer func() { err = errors.Join(err, from.Close()) }()
	return from.header(), t.write(from, file, w)
}

// lockExisting locks the directory of a node. It does not create one.
func lockExisting(dir string) (*os.File, error) {
	if _, err := os.Stat(dir); err != nil {
		return nil, err
	}
	empty, err := datadir.Empty(dir)
	if err != nil {
		return nil, err
	}
	if empty {
		return nil, fmt.Errorf("there is no data in %s", dir)
	}
	if err := checkNodeDir(dir); err != nil {
		return nil, err
	}
	lock, err := datadir.Lock(dir)
	if err != nil {
		return nil, err
	}
	if err := datadir.Check(dir); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// checkNodeDir returns an error if the directory does not belong to a node.
func checkNodeDir(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, datadir.Data)); err != nil {
		return fmt.Errorf("there is no node's data in %s: %w", dir, err)
	}
	if id, _, err := replica.ReadIdentity(filepath.Join(dir, datadir.Raft)); err == nil && id.IsFirstStartup {
		return fmt.Errorf("there is no node's data in %s: nothing in %s says which node it is", dir, datadir.Raft)
	}
	return nil
}

// pinnedState is the state of a stopped node as of a revision.
type pinnedState struct {
	*sm.SnapshotSource
	backupHeader Header
}

func pinState(node *offlineNode, revision uint64) (*pinnedState, error) {
	src, err := node.machine.Machine.Prepare()
	if err != nil {
		return nil, err
	}
	facts, err := src.Info()
	if err != nil {
		return nil, errors.Join(err, src.Close())
	}
	if revision == 0 {
		revision = facts.Revision
	}
	sum, err := node.contentHash(revision)
	if err != nil {
		return nil, errors.Join(err, src.Close())
	}
	return &pinnedState{src, Header{
		Cluster: node.replica.Cluster(), Node: node.replica.ID(), Revision: revision, Compacted: facts.CompactedRev,
		Applied: facts.AppliedIndex, LogTime: node.machine.LogTime(), Content: sum,
	}}, nil
}

func (p *pinnedState) header() Header { return p.backupHeader }

func (p *pinnedState) writeTo(w io.Writer) error { return p.WriteAt(p.backupHeader.Revision, w, nil) }
