package archive

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/mvcc"
)

// RestoreTarget is the state to restore. The zero value is the newest one.
type RestoreTarget struct {
	Revision uint64    // if it is not 0
	Time     time.Time // if it is not zero: the end of this second
	History  string    // its ID; needed only if copies of the group have uploaded too
}

// plan returns the objects that a restore reads, in order. The target may lie within the last one.
func (c *restoreCatalog) plan(t RestoreTarget) ([]*backupObject, error) {
	if len(c.objects) == 0 {
		return nil, errors.New("the group has no backup")
	}
	if t.Revision == 0 && t.Time.IsZero() {
		newest := c.objects[len(c.objects)-1].to
		if _, ok := c.routesByPoint[newest]; !ok {
			return nil, fmt.Errorf("the newest state, %s, cannot be restored%s", newest, c.describe())
		}
		return c.path(newest), nil
	}
	for i, o := range slices.Backward(c.objects) {
		if o.isBase && t.Revision != 0 && o.to.Revision == t.Revision {
			return c.path(o.to), nil
		}
		if _, ok := c.routesByPoint[o.from]; ok && !o.isBase && t.liesIn(&o) {
			return append(c.path(o.from), &c.objects[i]), nil
		}
	}
	if t.Revision != 0 {
		return nil, fmt.Errorf("revision %d cannot be restored%s", t.Revision, c.describe())
	}
	for _, r := range slices.Backward(c.restorableRanges) { // the backup has only the beginning of this second
		if r.Last.second() == t.Time.Unix() {
			return c.path(r.Last), nil
		}
	}
	return nil, fmt.Errorf("the end of the second %s cannot be restored%s", formatSecond(t.Time.Unix()), c.describe())
}

// liesIn reports whether an increment has the target. It has a second only if it ends in a later
// one: otherwise more changes of that second may follow.
func (t RestoreTarget) liesIn(o *backupObject) bool {
	if t.Revision != 0 {
		return o.from.Revision < t.Revision && t.Revision <= o.to.Revision
	}
	return o.from.second() <= t.Time.Unix() && t.Time.Unix() < o.to.second()
}

// cut returns up to which revision the last increment of a plan is applied, and the resulting
// state.
func (t RestoreTarget) cut(h *objectHeader) (upTo uint64, reached Point, err error) {
	if t.Time.IsZero() && (t.Revision == 0 || t.Revision == h.To.Revision) || t.Time.Unix() == h.To.second() {
		return mvcc.WholeIncrement, h.To, nil
	}
	// The slot table has no revisions, and keys without their table would be lost or served twice.
	if h.SlotsChanged && t.Revision != 0 {
		return 0, Point{}, fmt.Errorf("slots were moving at revision %d; the nearest revisions that can be restored are %d and %d",
			t.Revision, h.From.Revision, h.To.Revision)
	} else if h.SlotsChanged {
		return h.From.Revision, h.From, nil
	}
	reached = h.From
	if t.Revision == 0 {
		reached.Time = t.Time.Unix() * 1000
	}
	for _, end := range h.Seconds {
		if t.Revision != 0 && end.Revision >= t.Revision {
			reached.Time, reached.Revision = end.Second*1000, t.Revision
			break
		}
		if t.Revision == 0 && end.Second <= t.Time.Unix() {
			reached.Revision = end.Revision
		}
	}
	if t.Revision != 0 && reached.Revision != t.Revision || reached.Revision < h.From.Revision || reached.Revision > h.To.Revision {
		return 0, Point{}, fmt.Errorf("%w: its times do not match its revisions", errDamaged)
	}
	return reached.Revision, reached, nil
}

// describe returns the ranges and the gaps, as the end of an error message.
func (c *restoreCatalog) describe() string {
	var text strings.Builder
	for _, r := range c.restorableRanges {
		fmt.Fprintf(&text, "\n  the backup covers %s to %s", r.First, r.Last)
	}
	for _, g := range c.gaps() {
		fmt.Fprintf(&text, "\n  %s", g)
	}
	return text.String()
}
