package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/redoubt-db/redoubt/sm"
)

// A listing does not show that an object is intact, and downloading everything again and again
// would cost too much. So a verification reads each object whose size or modification time has
// changed, and within these limits those that this leader has never read.
const (
	readBackObjectsMax = 32
	readBackBytesMax   = 1 << 20
)

// contentChecker remembers the objects that the newest state needs. Only the verification that is
// running uses it.
type contentChecker struct {
	known map[[2]Point]checkedObject // by beginning and end
}

type checkedObject struct {
	sizeBytes, modifiedNanos int64
	wasRead                  bool
}

// check returns a description of a damaged object on a path, or "" if it finds none.
func (c *contentChecker) check(ctx context.Context, g groupStore, path []*backupObject) (damage string, err error) {
	next := make(map[[2]Point]checkedObject, len(path))
	objectsLeft, bytesLeft := readBackObjectsMax, int64(readBackBytesMax)
	for _, o := range slices.Backward(path) {
		before, isKnown := c.known[[2]Point{o.from, o.to}]
		now := checkedObject{o.sizeBytes, o.modifiedNanos, before.wasRead}
		if isKnown && now != before || o.sizeBytes == 0 || !now.wasRead && objectsLeft > 0 && o.sizeBytes <= bytesLeft {
			switch err := g.readBack(ctx, o); {
			case isDamage(err) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, sm.ErrNewer):
				return err.Error(), nil
			case err != nil:
				return "", fmt.Errorf("cannot read the backup: %w", err)
			}
			now.wasRead = true
			objectsLeft, bytesLeft = objectsLeft-1, bytesLeft-o.sizeBytes
		}
		next[[2]Point{o.from, o.to}] = now
	}
	c.known = next
	return "", nil
}

// readBack verifies the checksum of an object.
func (g groupStore) readBack(ctx context.Context, o *backupObject) error {
	d := download{group: g, object: o, open: g.opener(ctx, o), onBytesRead: func(int) {}, skipsDecryption: true}
	return d.read(discardBody)
}

func discardBody(_ *objectHeader, body io.Reader) error {
	_, err := io.Copy(io.Discard, body)
	return err
}
