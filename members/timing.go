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
	electionHeartbeatsMin = 5  // minimum heartbeats per election timeout, since one of them may be late
	electionTrips         = 10 // round trips that should fit into the election timeout, as etcd advises
	tripSamplesMin        = 5  // round trips that are measured before the result is used
)

// RaftTiming is how long the members of a group wait for each other: the directives
// heartbeat-interval and election-timeout. They belong to the group and are stored in its log, but
// Raft needs them before it can read the log. So startup takes them from an edited line of the
// configuration, or else from the file MEMBERS.
type RaftTiming struct{ HeartbeatInterval, ElectionTimeout time.Duration }

func timingOf(view *conf.View) RaftTiming {
	ms := func(name string) time.Duration { return time.Duration(view.Int(name)) * time.Millisecond }
	return RaftTiming{ms("heartbeat-interval"), ms("election-timeout")}
}

// startTiming returns the timing to start with. last is the timing in the file MEMBERS, or zero if
// there is none.
func startTiming(view *conf.View, last RaftTiming, isEdited func(directive string) bool) RaftTiming {
	t := timingOf(view)
	if !isEdited("heartbeat-interval") && last.HeartbeatInterval > 0 {
		t.HeartbeatInterval = last.HeartbeatInterval
	}
	if !isEdited("election-timeout") && last.ElectionTimeout > 0 {
		t.ElectionTimeout = last.ElectionTimeout
	}
	return t
}

// Ticks returns both times in ticks.
func (t RaftTiming) Ticks() (heartbeat, election uint64) {
	heartbeat = uint64(max(1, t.HeartbeatInterval/Tick))
	return heartbeat, max(uint64(t.ElectionTimeout/Tick), electionHeartbeatsMin*heartbeat)
}

// slowLinkAlarms returns an alarm if a member's round trip is too long for the timing: the others
// would consider it lost although it is up.
func (t RaftTiming) slowLinkAlarms(trip time.Duration) (list []alarm.Alarm) {
	if trip*electionTrips <= t.ElectionTimeout {
		return nil
	}
	fit := func(d time.Duration) int64 { return int64((d + Tick - 1) / Tick * Tick / time.Millisecond) }
	return []alarm.Alarm{{Name: slowLink, Reason: fmt.Sprintf("a round trip to this member takes %s, too long for an election-timeout "+
		"of %s: CONFIG SET heartbeat-interval %d election-timeout %d, and restart the members one after the other",
		trip.Round(time.Millisecond), t.ElectionTimeout, fit(trip), fit(trip*electionTrips))}}
}

// roundTripStats measures round trips to a member. A single slow answer says little about the
// network, so the shortest recent round trip is used.
type roundTripStats struct {
	shortestRoundTrip time.Duration
	sampleCount       int
}

func (t roundTripStats) withSample(took time.Duration) roundTripStats {
	if longer := t.shortestRoundTrip + t.shortestRoundTrip/8; t.sampleCount > 0 && took > longer {
		took = longer
	}
	return roundTripStats{took, t.sampleCount + 1}
}

// RoundTrip returns the usual round trip to the member, or 0 while too few were measured.
func (t roundTripStats) RoundTrip() time.Duration {
	if t.sampleCount < tripSamplesMin {
		return 0
	}
	return t.shortestRoundTrip
}
