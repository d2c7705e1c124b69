package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Deleting a day of increments takes minutes, and meanwhile the oldest objects have no base. So
// that this does not look like a gap, the leader first stores a marker: an empty object that is
// named after the last point that has expired. Only the reports of a Reader use it. Restores and
// retention depend on the objects alone.
const markerFolder = "expired/"

// deleteExpired deletes the result of restoreCatalog.expired.
func (g groupStore) deleteExpired(ctx context.Context, expired []*backupObject) error {
	if len(expired) == 0 {
		return nil
	}
	last := expired[len(expired)-1].to
	markerErr := g.store.Put(ctx, g.path(markerFolder+last.name()), strings.NewReader("")) // a full store must still be emptied
	for _, o := range expired {
		if err := g.store.Delete(ctx, g.path(o.name())); err != nil {
			return fmt.Errorf("cannot delete an expired object: %w", err)
		}
	}
	if markerErr != nil {
		return nil
	}
	markers, err := g.markers(ctx)
	for _, p := range markers {
		if p.compare(last) < 0 && err == nil {
			err = g.store.Delete(ctx, g.path(markerFolder+p.name()))
		}
	}
	return errors.Join(err, g.forgetDeletions(ctx, last))
}

func (g groupStore) markers(ctx context.Context) (list []Point, err error) {
	entries, err := g.store.List(ctx, g.path(markerFolder), "")
	for _, e := range entries {
		if p, ok := parsePoint(e.Name); ok {
			list = append(list, p)
		}
	}
	return list, err
}

// expiredUpTo returns the point of the newest marker, or the zero Point. It covers every deletion
// that the caller has seen before.
func (g groupStore) expiredUpTo(ctx context.Context) (Point, error) {
	markers, err := g.markers(ctx)
	return slices.MaxFunc(append(markers, Point{}), Point.compare), err
}

// hasExpired reports whether a marker covers the object. A base at the marker's point is the oldest
// one that is kept.
func (o *backupObject) hasExpired(marker Point) bool {
	return o.to.compare(marker) < 0 || o.to == marker && !o.isBase
}

// retained lists the objects that have not expired.
func (g groupStore) retained(ctx context.Context) ([]backupObject, error) {
	c, err := g.catalog(ctx)
	if err != nil {
		return nil, err
	}
	marker, err := g.expiredUpTo(ctx)
	return slices.DeleteFunc(c.objects, func(o backupObject) bool { return o.hasExpired(marker) }), err
}
