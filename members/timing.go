package members

import (
	"fmt"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/members/alarm"
)

// Tick is Raft's unit of time.
const Tick = 10 * time.Millisecond

const (
	electionBeats = 5  // heartbeats in an election time-out, at least, as one of them may be late
	electionTrips = 10 // round trips that should fit into it, as etcd advises
	tripsLeast    = 5  // that are measured before they count
)

// Timing is how long the members of a group wait for each other: the directives heartbeat-interval and election-timeout. They belong to the group and are in its log, but Raft
// needs them before it can read the log. So a start takes them from the configuration, or else from the file MEMBERS.
type Timing struct{ Heartbeat, Election time.Duration }

func timingOf(view *conf.View) Timing {
	ms := func(name string) time.Duration { return time.Duration(view.Int(name)) * time.Millisecond }
	return Timing{ms("heartbeat-interval"), ms("election-timeout")}
}

// startTiming returns the timing for a start. last is that of the file MEMBERS; it is zero if there is none.
func startTiming(view *conf.View, last Timing) Timing {
	t, standard := timingOf(view), timingOf(conf.Default().View())
	if t.Heartbeat == standard.Heartbeat && last.Heartbeat > 0 {
		t.Heartbeat = last.Heartbeat
	}
	if t.Election == standard.Election && last.Election > 0 {
		t.Election = last.Election
	}
	return t
}

// Ticks returns both times in ticks.
func (t Timing) Ticks() (heartbeat, election uint64) {
	heartbeat = uint64(max(1, t.Heartbeat/Tick))
	return heartbeat, max(uint64(t.Election/Tick), electionBeats*heartbeat)
}

// slow returns an alarm if a member's round trip is too long for the timing: the others would take it for lost while it is there.
func (t Timing) slow(trip time.Duration) (list []alarm.Alarm) {
	if trip*electionTrips <= t.Election {
		return nil
	}
	fit := func(d time.Duration) int64 { return int64((d + Tick - 1) / Tick * Tick / time.Millisecond) }
	return []alarm.Alarm{{Name: slowLink, Reason: fmt.Sprintf("a round trip to this member takes %s, too long for an election-timeout of %s: CONFIG SET heartbeat-interval %d election-timeout %d, and restart the members one after the other",
		trip.Round(time.Millisecond), t.Election, fit(trip), fit(trip*electionTrips))}}
}

// trips measures round trips to a member. A single late answer says little about the network, so the shortest trip of late counts.
type trips struct {
	shortest time.Duration
	count    int
}

func (t trips) and(took time.Duration) trips {
	if longer := t.shortest + t.shortest/8; t.count > 0 && took > longer {
		took = longer
	}
	return trips{took, t.count + 1}
}

// Trip returns the usual round trip to the member, or 0 while too few were measured.
func (t trips) Trip() time.Duration {
	if t.count < tripsLeast {
		return 0
	}
	return t.shortest
}
