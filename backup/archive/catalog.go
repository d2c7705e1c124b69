package archive

import (
	"cmp"
	"fmt"
	"slices"
)

// catalog says what can be restored from the objects of one group.
//
// Every increment begins where another object ends, so the objects form a graph. It branches if two
// leaders upload at the same time, or if an upload succeeds although it has reported an error. All
// branches have committed changes, so any path from a base is valid:
//
//	base 10 ── 15 ── 20                 the old leader, which has not noticed yet
//	            └─── 22 ── 27 ── 32     the new leader
type catalog struct {
	objects []object // by their ends, oldest first
	routes  map[Point]route
	ranges  []Range // by their beginnings
}

// route says how a point is restored.
type route struct {
	last     *object // a base, or an increment from a point that has a route
	base     Point   // at the beginning of the route
	rangeIdx int
}

// Range is a period without gaps. Each revision and each second in it can be restored.
type Range struct {
	First, Last       Point
	Bases, Increments int
	Bytes             int64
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
func sortObjects(list []object) {
	rank := func(o *object) int {
		if o.isBase {
			return 1
		}
		return 0
	}
	slices.SortFunc(list, func(a, b object) int {
		return cmp.Or(a.to.compare(b.to), cmp.Compare(rank(&a), rank(&b)), a.from.compare(b.from))
	})
}

func newCatalog(objects []object) *catalog {
	sortObjects(objects)
	c := &catalog{objects: objects, routes: make(map[Point]route, len(objects))}
	for i := range objects {
		o := &objects[i]
		known, isKnown := c.routes[o.to]
		r, continues := c.routes[o.from]
		switch {
		case o.isBase && isKnown:
			r = route{base: o.to, rangeIdx: known.rangeIdx}
		case o.isBase:
			r = route{base: o.to, rangeIdx: len(c.ranges)}
			c.ranges = append(c.ranges, Range{First: o.to})
		case !continues:
			continue
		}
		if r.last = o; o.isBase || !isKnown {
			c.routes[o.to] = r
		}
		c.ranges[r.rangeIdx].add(o)
	}
	return c
}

func (r *Range) add(o *object) {
	r.Last, r.Bytes = o.to, r.Bytes+o.size
	if o.isBase {
		r.Bases++
	} else {
		r.Increments++
	}
}

// gaps returns the periods between the oldest and the newest object that no range covers.
func (c *catalog) gaps() (list []Gap) {
	if len(c.objects) == 0 {
		return nil
	}
	var covered Point
	for _, r := range c.ranges {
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
func (c *catalog) path(to Point) (list []*object) {
	for o := c.routes[to].last; ; o = c.routes[o.from].last {
		if list = append(list, o); o.isBase {
			slices.Reverse(list)
			return list
		}
	}
}

// expired returns the objects that no restore to a time from cutoff on needs, oldest first. The
// newest point that can be restored always stays, however old it is.
func (c *catalog) expired(cutoff int64) (list []*object) {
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
			if r, ok := c.routes[p]; ok && (!found || r.base.compare(oldestNeeded) < 0) {
				oldestNeeded, found = r.base, true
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
