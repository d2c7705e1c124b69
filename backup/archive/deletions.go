package archive

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/sm"
)

// An operator who restores a backup usually looks for the revision before a mistake. Reading every
// increment would take too long, so the leader stores a small object for each one that has a mass
// deletion:
//
//	deletions/20270108T170312.000Z-i95-r7310023_flush    the first FLUSHALL, FLUSHDB or SWAPDB of the increment up to index 95
//	deletions/20270108T170310.250Z-i91-r7310011_52000    that many keys fewer after the next increment
//
// The first kind lists all flushes and swaps of its increment, as sm.Flush in JSON. It is encrypted
// like an increment, because it names users. Up to release 0.13.0 it was empty, as the second is.
//
// Why not one object for each flush? A test suite may flush faster than a bucket stores objects.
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

	Flush   sm.Flush // zero if only the name of the object is known
	ListErr error    // why the object's list of flushes could not be read

	sizeBytes int64 // of the object
}

func (d Deletion) String() string {
	what, revision := d.describeFlush(), d.At.Revision-1
	if d.KeyCount > 0 {
		what, revision = fmt.Sprintf("%d keys were deleted right after %s", d.KeyCount, d.At), d.At.Revision
	}
	if revision == 0 {
		return what + "; no key precedes it"
	}
	return fmt.Sprintf("%s; undo with --to-revision %d; the second before is %s", what, revision, formatSecond(d.At.second()-1))
}

func (d Deletion) describeFlush() string {
	f := d.Flush
	what := "Flush of databases"
	switch {
	case d.ListErr != nil:
		return fmt.Sprintf("FLUSHALL, FLUSHDB or SWAPDB at %s, and perhaps more (%v)", d.At, d.ListErr)
	case len(f.Databases) == 0:
		return fmt.Sprintf("FLUSHALL, FLUSHDB or SWAPDB at %s", d.At)
	case f.IsSwap:
		what = "Swap of databases"
	case len(f.Databases) == 1:
		what = "Flush of database"
	}
	what += " " + strings.Trim(fmt.Sprint(f.Databases), "[]")
	if len(f.Client) > 0 {
		what += fmt.Sprintf(" by %q", f.Client)
	}
	return fmt.Sprintf("%s at %s", what, d.At)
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

// putDeletions stores the mass deletions between the tip and a checkpoint.
func (c *uploadChain) putDeletions(ctx context.Context, cp *checkpoint, recipients string) error {
	flushes, err := cp.Flushes(c.tipHeader.To.Revision)
	if err != nil {
		return err
	}
	if len(flushes) > 0 { // the index keeps a deposed leader from replacing a longer list
		first := Point{Time: flushes[0].Second * 1000, Index: cp.header.To.Index, Revision: flushes[0].Revision}
		h := objectHeader{Group: c.group.groupID, To: first}
		return c.put(ctx, &backupObject{isFlushList: true, to: first}, &h, recipients, func(w io.Writer) error {
			return json.NewEncoder(w).Encode(flushes)
		})
	}
	if d, ok := cp.deletionSince(c.tipHeader); ok {
		return c.group.putDeletion(ctx, d)
	}
	return nil
}

// deletionSince reports whether the checkpoint has far fewer keys than an earlier upload.
func (c *checkpoint) deletionSince(last *objectHeader) (Deletion, bool) {
	if last.KeyCount == nil || c.header.KeyCount == nil {
		return Deletion{}, false
	}
	deleted := *last.KeyCount - *c.header.KeyCount
	return Deletion{At: last.To, KeyCount: deleted}, deleted >= max(massDeletionKeysMin, *last.KeyCount/massDeletionShare)
}

func (g groupStore) putDeletion(ctx context.Context, d Deletion) error {
	ctx, cancel := context.WithTimeoutCause(ctx, stallTimeout, errStalled)
	defer cancel()
	return g.store.Put(ctx, g.path(deletionsFolder+d.name()), strings.NewReader(""))
}

// deletions returns what the names of the objects say, oldest first.
func (g groupStore) deletions(ctx context.Context) (list []Deletion, err error) {
	entries, err := g.store.List(ctx, g.path(deletionsFolder), "")
	for _, e := range entries {
		if d, ok := parseDeletion(e.Name); ok {
			d.sizeBytes = e.SizeBytes
			list = append(list, d)
		}
	}
	return list, err
}

// readDeletions returns all mass deletions, oldest first.
func (r Reader) readDeletions(ctx context.Context, g groupStore) (list []Deletion, err error) {
	named, err := g.deletions(ctx)
	if err != nil {
		return nil, err
	}
	var objects []*backupObject
	for _, d := range named {
		if d.KeyCount == 0 && d.sizeBytes > 0 {
			objects = append(objects, &backupObject{isFlushList: true, to: d.At, sizeBytes: d.sizeBytes})
		} else {
			list = append(list, d)
		}
	}
	for d := range r.download(ctx, g, objects, "listing flushes") {
		list = appendFlushes(list, d)
	}
	return sortDeletions(list), nil
}

// appendFlushes appends the flushes of an object, or what its name says if it cannot be read.
func appendFlushes(list []Deletion, d *download) []Deletion {
	var flushes []sm.Flush
	err := d.read(func(_ *objectHeader, body io.Reader) error {
		text, err := io.ReadAll(body) // to its end, which verifies it
		return cmp.Or(err, json.Unmarshal(text, &flushes))
	})
	switch {
	case errors.Is(err, fs.ErrNotExist): // retention has deleted it meanwhile
		return list
	case err != nil:
		return append(list, Deletion{At: d.object.to, ListErr: errors.Unwrap(err)})
	}
	for _, f := range flushes {
		list = append(list, Deletion{At: Point{Time: f.Second * 1000, Revision: f.Revision}, Flush: f})
	}
	return list
}

// sortDeletions also removes duplicates. They occur if an upload was repeated.
func sortDeletions(list []Deletion) []Deletion {
	slices.SortStableFunc(list, func(a, b Deletion) int {
		return cmp.Or(cmp.Compare(a.At.second(), b.At.second()), cmp.Compare(a.At.Revision, b.At.Revision))
	})
	seen := map[string]bool{}
	return slices.DeleteFunc(list, func(d Deletion) bool {
		text := d.String()
		isDuplicate := seen[text]
		seen[text] = true
		return isDuplicate
	})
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
