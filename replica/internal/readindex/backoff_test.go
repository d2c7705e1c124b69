package readindex

import (
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// pass lets time go by with the leader's timers. Member 3 is cut off if it stands still.
func (g *simGroup) pass(d time.Duration, standsStill bool) {
	leader := g.members[1]
	g.cutOff[3] = standsStill
	for end := g.now + d; g.now < end; g.deliver() {
		g.now += time.Millisecond
		if g.now-leader.lastLeadership.newestRoundAt >= heartbeat {
			leader.Renew()
		}
		if leader.wantsPoll && g.now%PollInterval == 0 {
			leader.wantsPoll = leader.Poll()
		}
	}
	g.cutOff[3] = false
}

func TestOnlyUncommittedLargeEntriesExcuseAWait(t *testing.T) {
	var entries largeEntries
	data := make([]byte, modestLinkBytesPerSecond)
	for _, step := range []struct {
		index, commitIndex uint64
		want               time.Duration
	}{{1, 0, time.Second}, {2, 0, 2 * time.Second}, {3, 1, 2 * time.Second}, {4, 3, time.Second}} {
		entries.observe(&raftmsg.Entry{Index: step.index, Data: data}, step.commitIndex)
		if got := entries.transferTime(0, step.index); got != step.want {
			t.Errorf("after entry %d, with %d committed, the transfer may take %v, want %v", step.index, step.commitIndex, got, step.want)
		}
	}
}

func TestBackoffFollowsTheWaitsOfWrites(t *testing.T) {
	const ms, length = time.Millisecond, time.Minute
	for name, c := range map[string]struct {
		wait, between                time.Duration
		entryBytes                   int
		isLeaderPaused, wantsBackoff bool
	}{
		"a CPU limit of 30 %":           {wait: 70 * ms, between: 30 * ms, wantsBackoff: true},
		"a CPU limit of 70 %":           {wait: 30 * ms, between: 70 * ms, wantsBackoff: true},
		"frequent short stalls":         {wait: 70 * ms, between: 175 * ms, wantsBackoff: true},
		"long stalls":                   {wait: 300 * ms, between: 10 * time.Second, wantsBackoff: true},
		"a single long stall":           {wait: 2 * time.Second, between: length},
		"rare short stalls":             {wait: 70 * ms, between: 2 * time.Second},
		"a busy machine":                {wait: 24 * ms, between: 100 * ms},
		"large values on a slower link": {wait: 45 * ms, between: 300 * ms, entryBytes: 1 << 20},
		"stalls with large values":      {wait: 150 * ms, between: 300 * ms, entryBytes: 8 << 20, wantsBackoff: true},
		"another zone":                  {wait: 4 * ms},
		"short pauses of the leader":    {wait: 40 * ms, between: 60 * ms, isLeaderPaused: true},
		"long pauses of the leader":     {wait: 200 * ms, between: 500 * ms, isLeaderPaused: true},
	} {
		g := newSimGroup(t, true, []uint64{1, 2, 3})
		data := raftmsg.EntryData(raftmsg.EntryCommand, 0, 0, make([]byte, c.entryBytes))
		index, hadBackoff := uint64(1), false
		for end := g.now + length; g.now < end; g.pass(c.between, false) {
			index++
			g.lead(index-1, raftmsg.Entry{Term: 1, Index: index, Data: data})
			g.acknowledge(2, index)
			if c.isLeaderPaused {
				g.now += c.wait
			} else {
				g.pass(c.wait, c.wait > heartbeat)
			}
			g.acknowledge(3, index)
			hadBackoff = hadBackoff || g.members[1].LeaseWaits(3).Backoff > 0
			for range 20 { // quick writes keep the average lag low
				index++
				g.acknowledge(2, index)
				g.acknowledge(3, index)
			}
		}
		waits := g.members[1].LeaseWaits(3)
		if hadBackoff != c.wantsBackoff || c.wantsBackoff && (waits.Total == 0 || waits.Total > length/30) {
			t.Errorf("%s: backoff %v, want %v; %+v", name, hadBackoff, c.wantsBackoff, waits)
		}
		if isNoticeable := c.wait > heartbeat/5; !c.isLeaderPaused && waits.Share > 0 != isNoticeable {
			t.Errorf("%s: %+v", name, waits)
		}
		if other := g.members[1].LeaseWaits(2); other != (LeaseWaits{HasLease: true}) {
			t.Errorf("%s: the member that keeps up has %+v", name, other)
		}
		g.pass(stallsReportedFor, false)
		if waits = g.members[1].LeaseWaits(3); !waits.HasLease || waits.Stalls != 0 || waits.Share > 0.001 {
			t.Errorf("%s: minutes later, the member has %+v", name, waits)
		}
	}
}
