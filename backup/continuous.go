package backup

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/backup/archive"
	"github.com/redoubt-db/redoubt/mvcc"
)

// Continuous names a state in a continuous backup. Without Revision and Time it is the newest one.
type Continuous struct {
	URL             string // as in the directive backup-url
	CredentialsFile string // if it is empty, a bucket's credentials come from the environment
	IdentityFile    string // has the private keys of an encrypted backup
	Group           uint64 // may be 0 if only one group has a backup there
	Revision        uint64
	Time            time.Time // the state at the end of this second
	History         string    // needed only if copies of the group have uploaded too; restore --list shows the IDs
}

// RestoreContinuous is Restore for a continuous backup. Of the result, it sets Cluster, Revision
// and LogTime.
func (t Tool) RestoreContinuous(from Continuous, dir string, bump uint64) (Header, error) {
	reader, err := archive.NewReader(from.URL, from.CredentialsFile, from.IdentityFile, t.reportProgress)
	if err != nil {
		return Header{}, err
	}
	ctx := context.Background()
	t.reportProgress("listing the backup", 0, 0)
	if from.Group == 0 {
		if from.Group, err = onlyGroup(ctx, reader); err != nil {
			return Header{}, err
		}
	}
	plan, err := reader.Plan(ctx, from.Group, archive.RestoreTarget{Revision: from.Revision, Time: from.Time, History: from.History})
	if err != nil {
		return Header{}, err
	}
	var reached archive.Point
	err = t.createDir(dir, "restore", func(stateDir string, o mvcc.Options) (err error) {
		if reached, err = plan.Run(ctx, stateDir, o, bump); err != nil {
			return err
		}
		if err := markRestored(dir); err != nil {
			return err
		}
		t.reportProgress("loading the restored data", 0, 0)
		return t.createGroup(dir, 1, func(*offlineNode) error { return nil }) // nothing reads the values, so they stay on disk
	})
	return Header{Cluster: from.Group, Revision: reached.Revision, LogTime: reached.Time}, err
}

func onlyGroup(ctx context.Context, reader archive.Reader) (uint64, error) {
	ids, err := reader.Groups(ctx)
	if err != nil {
		return 0, err
	}
	if len(ids) == 1 {
		return ids[0], nil
	}
	var names []string
	for _, id := range ids {
		names = append(names, fmt.Sprintf("%016x", id))
	}
	return 0, fmt.Errorf("several groups have a backup there: %s; choose one with --group, or all shards with --all; see --list",
		strings.Join(names, ", "))
}
