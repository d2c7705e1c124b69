package archive

import (
	"context"
	"fmt"
	"strconv"
	"strings"
)

// An operator who restores a backup usually looks for the second before a mistake. Reading every
// increment would take too long, so the leader stores an empty object for each mass deletion:
//
//	deletions/20270108T170312.000Z-i0-r7310023_flush     FLUSHALL, FLUSHDB or SWAPDB in that second
//	deletions/20270108T170310.250Z-i91-r7310011_52000    that many keys fewer after the next increment
const (
	deletionsFolder = "deletions/"
	flushSuffix     = "flush"

	// An increment is a mass deletion if the number of keys falls by this many, and by this share.
	massDeletionKeysMin = 1000
	massDeletionShare   = 10 // one tenth
)

// Deletion is a mass deletion.
type Deletion struct {
	At       Point // of the flush, or the last one before the keys were deleted
	KeyCount int64 // 0 for a flush
}

func (d Deletion) String() string {
	before := formatSecond(d.At.second() - 1)
	if d.KeyCount == 0 {
		return fmt.Sprintf("FLUSHALL, FLUSHDB or SWAPDB at %s; the second before is %s", d.At, before)
	}
	return fmt.Sprintf("%d keys were deleted right after %s; the second before is %s", d.KeyCount, d.At, before)
}

func (d Deletion) name() string {
	if d.KeyCount == 0 {
		return d.At.name() + "_" + flushSuffix
	}
	return d.At.name() + "_" + strconv.FormatInt(d.KeyCount, 10)
}

func parseDeletion(name string) (d Deletion, ok bool) {
	point, count, _ := strings.Cut(name, "_")
	d.At, _ = parsePoint(point)
	d.KeyCount, _ = strconv.ParseInt(count, 10, 64)
	return d, d.KeyCount >= 0 && d.name() == name // false after any error
}

// deletionSince returns the first mass deletion between an earlier upload and the checkpoint.
func (c *checkpoint) deletionSince(last *objectHeader) (Deletion, bool) {
	if c.firstFlushRev > last.To.Revision {
		return Deletion{At: Point{Time: c.firstFlushSecond * 1000, Revision: c.firstFlushRev}}, true
	}
	if last.KeyCount == nil || c.header.KeyCount == nil {
		return Deletion{}, false
	}
	deleted := *last.KeyCount - *c.header.KeyCount
	return Deletion{last.To, deleted}, deleted >= max(massDeletionKeysMin, *last.KeyCount/massDeletionShare)
}

func (g groupStore) putDeletion(ctx context.Context, d Deletion) error {
	ctx, cancel := context.WithTimeoutCause(ctx, stallTimeout, errStalled)
	defer cancel()
	return g.store.Put(ctx, g.path(deletionsFolder+d.name()), strings.NewReader(""))
}

// deletions returns the mass deletions, oldest first.
func (g groupStore) deletions(ctx context.Context) (list []Deletion, err error) {
	entries, err := g.store.List(ctx, g.path(deletionsFolder), "")
	for _, e := range entries {
		if d, ok := parseDeletion(e.Name); ok {
			list = append(list, d)
		}
	}
	return list, err
}

// forgetDeletions removes the records of those that are older than a point.
func (g groupStore) forgetDeletions(ctx context.Context, before Point) error {
	list, err := g.deletions(ctx)
	for _, d := range list {
		if d.At.second() < before.second() && err == nil {
			err = g.store.Delete(ctx, g.path(deletionsFolder+d.name()))
		}
	}
	return err
}
