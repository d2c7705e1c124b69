package archive

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// restoreCatalog says what can be restored from the objects of one group.
//
// Every increment begins where another object ends, so the objects form a graph. It branches if two
// leaders upload at the same time, or if an upload succeeds although it has reported an error. All
// branches have committed changes, so any path from a base is valid:
//
//	base 10 ── 15 ── 20                 the old leader, which has not noticed yet
//	            └─── 22 ── 27 ── 32     the new leader
type restoreCatalog struct {
	objects          []backupObject // by their ends, oldest first
	routesByPoint    map[Point]restoreRoute
	restorableRanges []RestorableRange // by their beginnings
}

// restoreRoute says how a point is restored.
type restoreRoute struct {
	lastObject *backupObject // a base, or an increment from a point that has a route
	basePoint  Point         // at the beginning of the route
	rangeIndex int
}

// RestorableRange is a period without gaps. Each revision and each second in it can be restored.
type RestorableRange struct {
	First, Last               Point
	BaseCount, IncrementCount int
	Bytes                     int64
}

// Gap is a period that cannot be restored, since a base or an increment is missing.
type Gap struct {
	After  Point // the end of the previous range; zero if there is none
	Before Point // the beginning of the next range; zero if there is none
}

func (g Gap) String() string {
	switch {
	case g == Gap{}:
		return "no base backup is complete"
	case g.After == Point{}:
		return fmt.Sprintf("the changes before %s have no base backup", g.Before)
	case g.Before == Point{}:
		return fmt.Sprintf("changes are missing after %s, and no later base backup is complete", g.After)
	}
	return fmt.Sprintf("changes are missing between %s and %s", g.After, g.Before)
}

// sortObjects puts increments before a base that ends at the same point.
func sortObjects(list []backupObject) {
	rank := func(o *backupObject) int {
		if o.isBase {
			return 1
		}
		return 0
	}
	slices.SortFunc(list, func(a, b backupObject) int {
		return cmp.Or(a.to.compare(b.to), cmp.Compare(rank(&a), rank(&b)), a.from.compare(b.from))
	})
}

func newCatalog(objects []backupObject) *restoreCatalog {
	sortObjects(objects)
	c := &restoreCatalog{objects: objects, routesByPoint: make(map[Point]restoreRoute, len(objects))}
	for i := range objects {
		o := &objects[i]
		known, isKnown := c.routesByPoint[o.to]
		r, continues := c.routesByPoint[o.from]
		switch {
		case o.isBase && isKnown:
			r = restoreRoute{basePoint: o.to, rangeIndex: known.rangeIndex}
		case o.isBase:
			r = restoreRoute{basePoint: o.to, rangeIndex: len(c.restorableRanges)}
			c.restorableRanges = append(c.restorableRanges, RestorableRange{First: o.to})
		case !continues:
			continue
		}
		r.lastObject = o
		if o.isBase || !isKnown {
			c.routesByPoint[o.to] = r
		}
		c.restorableRanges[r.rangeIndex].add(o)
	}
	return c
}

func (r *RestorableRange) add(o *backupObject) {
	r.Last, r.Bytes = o.to, r.Bytes+o.sizeBytes
	if o.isBase {
		r.BaseCount++
	} else {
		r.IncrementCount++
	}
}

// gaps returns the periods between the oldest and the newest object that no range covers.
func (c *restoreCatalog) gaps() (list []Gap) {
	if len(c.objects) == 0 {
		return nil
	}
	var covered Point
	for _, r := range c.restorableRanges {
		if r.First.compare(covered) > 0 && r.First != c.objects[0].to {
			list = append(list, Gap{covered, r.First})
		}
		if r.Last.compare(covered) > 0 {
			covered = r.Last
		}
	}
	if covered != c.objects[len(c.objects)-1].to {
		list = append(list, Gap{After: covered})
	}
	return list
}

// path returns the base and the increments that lead to a point which has a route.
func (c *restoreCatalog) path(to Point) (list []*backupObject) {
	for o := c.routesByPoint[to].lastObject; ; o = c.routesByPoint[o.from].lastObject {
		if list = append(list, o); o.isBase {
			slices.Reverse(list)
			return list
		}
	}
}

// cutoff returns the time at which the retention begins. The time between two objects counts for at
// most stepMax. So a downtime deletes nothing, and neither does a boot with the clock days ahead,
// which looks the same.
func (c *restoreCatalog) cutoff(tip Point, retention, stepMax time.Duration) int64 {
	at, left := tip.Time, retention.Milliseconds()
	for _, o := range slices.Backward(c.objects) {
		if o.to.Time >= at {
			continue
		}
		step := min(at-o.to.Time, stepMax.Milliseconds())
		if step >= left {
			break
		}
		at, left = o.to.Time, left-step
	}
	return at - left
}

// expired returns the objects that no restore to a time from cutoff on needs, oldest first. The
// newest point that can be restored always stays, however old it is.
func (c *restoreCatalog) expired(cutoff int64) (list []*backupObject) {
	var oldestNeeded Point
	found := false
	for _, o := range slices.Backward(c.objects) {
		if found && o.to.Time < cutoff {
			break
		}
		// A time before the end of an increment is restored from its beginning.
		points := []Point{o.to}
		if !o.isBase && o.to.Time >= cutoff {
			points = append(points, o.from)
		}
		for _, p := range points {
			if r, ok := c.routesByPoint[p]; ok && (!found || r.basePoint.compare(oldestNeeded) < 0) {
				oldestNeeded, found = r.basePoint, true
			}
		}
	}
	for i := range c.objects {
		o := &c.objects[i]
		if !found || o.to.Time >= cutoff || o.to.compare(oldestNeeded) > 0 || o.isBase && o.to == oldestNeeded {
			break
		}
		list = append(list, o)
	}
	return list
}
