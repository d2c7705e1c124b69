package archive

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// A copy of a data directory has the ID of the original, and so the same folder. Usually it finds
// that the backup ends in a state which it never had, and uploads nothing. But if both continue
// from the same object, the folder gets two histories:
//
//	base 10 ── 15 ── 20 ── 25        the original
//	            └─── 17 ── 18        the copy
//
// The branches of two leaders of one group look the same, but their points fit into one order: the
// later of two points has the higher index. Those of two histories do not.

var errRivalHistories = errors.New("a copy of this group has uploaded to its backup too, so a restore has to choose between them: " +
	"stop the copy, and give this group another backup-url")

// History is one of the rival histories in a group's folder.
type History struct {
	ID     string // it stays the same while the history grows
	Last   Point
	Writer string // the host that has uploaded the last object; empty if that is not known

	objects []backupObject // newest first
}

func (h History) String() string {
	text := fmt.Sprintf("history %s ends at %s", h.ID, h.Last)
	if h.Writer != "" {
		text += fmt.Sprintf(", uploaded by %q", h.Writer)
	}
	return text
}

// precedes reports whether a group can have been at p, and later at next.
func (p Point) precedes(next Point) bool {
	return p.Time <= next.Time && p.Index < next.Index && p.Revision <= next.Revision
}

// hasRivalHistories reports whether an object ends during an increment, at a point that the
// increment cannot have passed.
func (c *restoreCatalog) hasRivalHistories() bool {
	var previous Point // the last end before that of the current object
	for i, o := range c.objects {
		if i > 0 && c.objects[i-1].to != o.to {
			previous = c.objects[i-1].to
		}
		if !o.isBase && previous.compare(o.from) > 0 && !(o.from.precedes(previous) && previous.precedes(o.to)) {
			return true
		}
	}
	return false
}

// histories returns a History for each point from which nothing continues, oldest first.
func (c *restoreCatalog) histories() (list []History) {
	endingAt, successors := map[Point][]backupObject{}, map[Point]int{}
	for _, o := range c.objects {
		endingAt[o.to] = append(endingAt[o.to], o)
		successors[o.from]++
	}
	for i, last := range c.objects {
		if successors[last.to] > 0 || i > 0 && c.objects[i-1].to == last.to {
			continue
		}
		h := History{Last: last.to}
		for at := last.to; len(endingAt[at]) > 0; {
			first := endingAt[at][0] // an increment, if there is one
			h.objects = append(h.objects, endingAt[at]...)
			if h.ID == "" && (first.isBase || successors[first.from] > 1 || len(endingAt[first.from]) == 0) {
				h.ID = fmt.Sprintf("%08x", uint32(xxhash.Sum64String(first.name())))
			}
			if at = first.from; first.isBase {
				break
			}
		}
		list = append(list, h)
	}
	return list
}

// chooseHistory returns the catalog of the history with an ID. Without rival histories the ID may
// be empty.
func (c *restoreCatalog) chooseHistory(id string) (*restoreCatalog, error) {
	if id == "" && !c.hasRivalHistories() {
		return c, nil
	}
	list := c.histories()
	if i := slices.IndexFunc(list, func(h History) bool { return h.ID == id }); i >= 0 {
		return newCatalog(list[i].objects), nil
	}
	var text strings.Builder
	for _, h := range list {
		fmt.Fprintf(&text, "\n  %s", h)
	}
	if id != "" {
		return nil, fmt.Errorf("there is no history %q%s", id, &text)
	}
	return nil, fmt.Errorf("several copies of the group have uploaded to this backup; choose one with --history, and see --list%s", &text)
}
