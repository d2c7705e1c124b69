package diagnostics

import (
	"fmt"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/internal/budget"
)

// Thresholds of the findings. They lie above what healthy cloud disks and links between zones show.
const (
	slowTypical = 10 * time.Millisecond  // a median from which a disk, a link or a stage is slow
	stall       = 100 * time.Millisecond // a single wait that is worth reporting
	silent      = 3 * time.Second        // without a response, a member is unreachable
	largeKey    = 1 << 20                // bytes

	handshakesMany = 100 // that wait

	leaseWaitShareHigh = 0.02 // of the time
)

// LatencyMeasurements are the measurements from which LATENCY DOCTOR draws its conclusions.
type LatencyMeasurements struct {
	StageDurations [StageCount]DurationDistribution
	Period         time.Duration // that StageDurations and SlowCommands cover
	Group          GroupLatency
	SlowCommands   []SlowCommand // the slowest first
	Admission      budget.Stats
}

// GroupLatency describes the node's group.
type GroupLatency struct {
	HasLeader      bool
	DiskSaveMedian time.Duration   // this node's current median; 0 if unknown
	OtherMembers   []MemberLatency // the other members
}

// MemberLatency describes another member. A duration of 0 is unknown.
type MemberLatency struct {
	Name              string
	IsLeader          bool
	SinceLastResponse time.Duration // since its last response
	RoundTrip         time.Duration
	DiskSaveMedian    time.Duration // its current median for saving entries

	// Only the leader knows how long the member takes to acknowledge entries.
	AckMedian  time.Duration // the current median
	LongestAck time.Duration // of the last minutes, including an entry that is still unacknowledged

	// Only the leader knows how the member's read lease delays writes.
	LeaseStalls    int           // of the last minutes
	LeaseWait      time.Duration // the total in the leader's term
	LeaseWaitShare float64       // of the recent time, without the shortest waits
	LeaseBackoff   time.Duration // for how much longer the member gets no lease
}

// SlowCommand summarizes the entries of the slow log that have the same command and first key.
type SlowCommand struct {
	Name     string
	Key      string // quoted; empty if there is none
	KeyBytes int64  // the memory that the key takes now
	Count    int
	Longest  time.Duration
}

// Report returns the findings, followed by the measurements.
func (l *LatencyMeasurements) Report() string {
	var b strings.Builder
	findings := l.findings()
	if len(findings) == 0 {
		b.WriteString("Found no slow disk, link, member or command.\n")
	}
	for _, finding := range findings {
		b.WriteString("- " + finding + "\n")
	}
	const row = "%-18s %10v %10s %10s %10s\n"
	fmt.Fprintf(&b, "\n"+row, "Last "+l.Period.Round(time.Second).String(), "count", "median", "p99", "max")
	for stage, d := range l.StageDurations {
		fmt.Fprintf(&b, row, LatencyStage(stage), d.Count(), millis(d.Percentile(50)), millis(d.Percentile(99)), millis(d.Percentile(100)))
	}
	if len(l.Group.OtherMembers) > 0 {
		const row = "%-29s %10s %10s %10s\n"
		fmt.Fprintf(&b, "\n"+row, "Other members", "round trip", "fsync", "ack")
		for _, m := range l.Group.OtherMembers {
			fmt.Fprintf(&b, row, m.title(), millis(m.RoundTrip), millis(m.DiskSaveMedian), millis(m.AckMedian))
		}
	}
	return b.String()
}

func (l *LatencyMeasurements) findings() (list []string) {
	add := func(finding string) {
		if finding != "" {
			list = append(list, finding)
		}
	}
	if !l.Group.HasLeader {
		add("No leader: writes and linearizable reads wait until a quorum has elected one. See RAFT MEMBERS.")
	}
	add(l.diskFinding())
	for _, m := range l.Group.OtherMembers {
		add(m.finding())
		add(m.leaseFinding())
	}
	add(l.overloadFinding())
	explained := len(list) > 0
	for _, c := range l.SlowCommands {
		add(c.finding())
	}
	if !explained {
		add(l.unexplainedWait())
	}
	return list
}

func (l *LatencyMeasurements) overloadFinding() string {
	const advice = "Writes arrived faster than the group could commit them. Write less, or use faster machines or more shards."
	switch a := l.Admission; {
	case a.IsOverloaded:
		return fmt.Sprintf("This node is overloaded: %d clients wait to write. %s", a.WaitingWriters, advice)
	case a.SinceOverload > 0 && a.SinceOverload <= l.Period:
		return fmt.Sprintf("This node was overloaded until %v ago. %s", a.SinceOverload.Round(time.Second), advice)
	case a.WaitingHandshakes >= handshakesMany:
		return fmt.Sprintf("This node is overloaded: %d clients wait for their TLS handshake. Let clients keep their connections, "+
			"or use an ECDSA key.", a.WaitingHandshakes)
	}
	return ""
}

func (l *LatencyMeasurements) diskFinding() string {
	fsync := l.StageDurations[StageFsync]
	switch typical := max(l.Group.DiskSaveMedian, fsync.Percentile(50)); {
	case typical >= slowTypical:
		return fmt.Sprintf("Slow disk on this node: an fsync takes %s. Use a faster disk, or one that nothing else writes to.",
			millis(typical))
	case fsync.Percentile(100) >= stall:
		return fmt.Sprintf("The disk of this node stalled: an fsync took %s. Look for other writers, or a throttled volume.",
			millis(fsync.Percentile(100)))
	}
	return ""
}

func (m *MemberLatency) title() string {
	if m.IsLeader {
		return m.Name + " (leader)"
	}
	return m.Name
}

func (m *MemberLatency) finding() string {
	inTransit := m.AckMedian - 2*m.DiskSaveMedian // an entry may wait for the fsync in progress, and then for its own
	switch {
	case m.SinceLastResponse >= silent:
		return fmt.Sprintf("Unreachable member %s: no response for %v. See RAFT ALARM LIST.",
			m.title(), m.SinceLastResponse.Round(time.Second))
	case m.DiskSaveMedian >= max(slowTypical, m.RoundTrip, inTransit):
		return fmt.Sprintf("Slow disk on member %s: an fsync takes %s.", m.title(), millis(m.DiskSaveMedian))
	case m.RoundTrip >= slowTypical:
		return fmt.Sprintf("Slow link to member %s: a round trip takes %s.", m.title(), millis(m.RoundTrip))
	case m.DiskSaveMedian > 0 && inTransit >= slowTypical:
		return fmt.Sprintf("Slow link to member %s, or it is short of CPU: it acknowledges entries after %s, of which its disk takes %s.",
			m.title(), millis(m.AckMedian), millis(m.DiskSaveMedian))
	case inTransit >= slowTypical:
		return fmt.Sprintf("Slow member %s: it acknowledges entries after %s. Run LATENCY DOCTOR there.", m.title(), millis(m.AckMedian))
	case m.LongestAck >= stall:
		return fmt.Sprintf("Member %s stalled: it did not acknowledge an entry for %s. Run LATENCY DOCTOR there.",
			m.title(), millis(m.LongestAck))
	}
	return ""
}

func (m *MemberLatency) leaseFinding() string {
	if m.LeaseStalls == 0 && m.LeaseWaitShare < leaseWaitShareHigh {
		return ""
	}
	backoff := ""
	if m.LeaseBackoff > 0 {
		backoff = fmt.Sprintf(" It gets no lease for another %v.", max(time.Second, m.LeaseBackoff.Round(time.Second)))
	}
	return fmt.Sprintf("Writes waited for the read lease of member %s (lately %.0f%% of the time; stalls: %d; in this term: %s).%s "+
		"Look for a CPU limit, swapping or a slow link there, or give it read-consistency linearizable.",
		m.title(), 100*m.LeaseWaitShare, m.LeaseStalls, millis(m.LeaseWait), backoff)
}

func (c *SlowCommand) finding() string {
	runs := fmt.Sprintf("took up to %s (entries in SLOWLOG: %d)", millis(c.Longest), c.Count)
	switch {
	case c.KeyBytes >= largeKey:
		return fmt.Sprintf("Large key %s (%.1f MB): %s %s. Split the key, or access it in parts.", c.Key, float64(c.KeyBytes)/(1<<20),
			c.Name, runs)
	case c.Key != "":
		return fmt.Sprintf("Slow command: %s on %s %s.", c.Name, c.Key, runs)
	}
	return fmt.Sprintf("Slow command: %s %s.", c.Name, runs)
}

// unexplainedWait reports the most specific stage that was slow.
func (l *LatencyMeasurements) unexplainedWait() string {
	causes := []struct {
		stage  LatencyStage
		advice string
	}{
		{StageApply, "Apply is slow. Look for slow commands in SLOWLOG on every member, or a shortage of CPU."},
		{StageReplication, "The quorum was slow, there was an election, or apply was busy with other members' writes. " +
			"Run LATENCY DOCTOR on the leader."},
		{StageReadWait, "The leader was slow to confirm reads, or apply had fallen behind. Run LATENCY DOCTOR on the leader."},
		{StageQueue, "Writes arrived faster than they were committed, or there was no leader."},
		{StageWrite, "The event loop was busy, or the process was short of CPU."},
	}
	for _, c := range causes {
		d := l.StageDurations[c.stage]
		if d.Percentile(100) >= stall || d.Percentile(50) >= 2*slowTypical {
			return fmt.Sprintf("The stage %s took up to %s. %s", c.stage, millis(d.Percentile(100)), c.advice)
		}
	}
	return ""
}

func millis(d time.Duration) string {
	switch {
	case d == 0:
		return "-"
	case d < 10*time.Millisecond:
		return fmt.Sprintf("%.2f ms", d.Seconds()*1000)
	}
	return fmt.Sprintf("%.0f ms", d.Seconds()*1000)
}
