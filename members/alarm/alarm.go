// Package alarm logs each alarm once when it is raised and once when it is cleared, although its
// condition is checked repeatedly.
package alarm

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
)

// Alarm is a lasting problem that an operator should know about.
type Alarm struct {
	Name          string // in capitals, such as LOST
	NodeID        uint64 // the member that has the problem; 0 if it is unknown
	MemberAddress string // where clients reach that member
	Reason        string // a sentence for people; it may change while the alarm lasts
}

// compare orders alarms. It returns 0 for the same alarm, even if the reasons differ.
func (a Alarm) compare(b Alarm) int {
	c := cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.NodeID, b.NodeID))
	if c == 0 && a.NodeID == 0 {
		return cmp.Compare(a.MemberAddress, b.MemberAddress)
	}
	return c
}

// Sort sorts a list and removes duplicates, keeping the first of each alarm.
func Sort(list []Alarm) []Alarm {
	slices.SortStableFunc(list, Alarm.compare)
	return slices.CompactFunc(list, func(a, b Alarm) bool { return a.compare(b) == 0 })
}

// RaisedAlarms holds the alarms that were logged as raised. Any goroutine may use it.
type RaisedAlarms struct {
	Log *slog.Logger

	mu     sync.Mutex
	raised []Alarm // in the order of Sort
}

// Update takes all alarms that are raised now, in the order of Sort. It logs the new ones and those
// that were cleared.
func (r *RaisedAlarms) Update(now []Alarm) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range now {
		if _, known := slices.BinarySearchFunc(r.raised, a, Alarm.compare); !known {
			r.Log.Warn("Alarm "+a.Name, "member", a.MemberAddress, "reason", a.Reason)
		}
	}
	for _, a := range r.raised {
		if _, lasts := slices.BinarySearchFunc(now, a, Alarm.compare); !lasts {
			r.Log.Info("The alarm "+a.Name+" has ended", "member", a.MemberAddress)
		}
	}
	r.raised = now
}
