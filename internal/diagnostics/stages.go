package diagnostics

import (
	"slices"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/internal/diagnostics/histogram"
)

// LatencyStage is a part of the time that a client waits for a reply.
type LatencyStage int

const (
	// StageWrite is the whole time from parsing a write to sending its reply.
	StageWrite LatencyStage = iota
	// StageQueue lasts until the write's batch is proposed.
	StageQueue
	// StageReplication lasts from then until this node starts to apply the batch. It includes the
	// fsync on a quorum.
	StageReplication
	// StageApply lasts from then until the whole batch is applied.
	StageApply
	// StageFsync is one write and sync of this node's Raft log.
	StageFsync
	// StageReadWait lasts from parsing a read until it may run.
	StageReadWait

	// StageCount is the number of stages, for range.
	StageCount
)

// String returns the name of the stage's LATENCY event.
func (s LatencyStage) String() string {
	return [...]string{"write", "write-queue", "write-replication", "write-apply", "fsync", "read-wait"}[s]
}

// StageHistograms remembers the totals once per snapshotInterval, so that it can subtract them
// later.
const (
	snapshotInterval = time.Minute
	snapshotsMax     = 5
)

// StageHistograms has a histogram for each stage. They count microseconds, so they reach 17
// minutes.
type StageHistograms struct {
	histograms [StageCount]histogram.Histogram

	mu        sync.Mutex
	snapshots []stagesSnapshot // oldest first
}

type stagesSnapshot struct {
	uptime time.Duration // since startup
	totals [StageCount]histogram.Distribution
}

// Record counts n requests that spent nanos in a stage.
func (s *StageHistograms) Record(stage LatencyStage, nanos, n int64) {
	s.histograms[stage].Record(nanos/int64(time.Microsecond), n)
}

// Total returns the durations of a stage since startup or Reset.
func (s *StageHistograms) Total(stage LatencyStage) DurationDistribution {
	d, _ := s.histograms[stage].Read()
	return DurationDistribution{d}
}

// Advance moves the window of Recent. Call it regularly, with the time since startup.
func (s *StageHistograms) Advance(now time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := len(s.snapshots); n == 0 {
		s.snapshots = []stagesSnapshot{{}}
	} else if now-s.snapshots[n-1].uptime >= snapshotInterval {
		s.snapshots = append(slices.Delete(s.snapshots, 0, max(0, n+1-snapshotsMax)), s.snapshot(now))
	}
}

func (s *StageHistograms) snapshot(now time.Duration) stagesSnapshot {
	snapshot := stagesSnapshot{uptime: now}
	for stage := range StageCount {
		snapshot.totals[stage] = s.Total(stage).micros
	}
	return snapshot
}

// Recent returns the durations of the last four to five minutes, and the length of that period. It
// is shorter after startup or a reset.
func (s *StageHistograms) Recent(now time.Duration) (recent [StageCount]DurationDistribution, period time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var oldest stagesSnapshot
	if len(s.snapshots) > 0 {
		oldest = s.snapshots[0]
	}
	for stage := range StageCount {
		total := s.Total(stage).micros
		recent[stage] = DurationDistribution{total.Since(&oldest.totals[stage])}
	}
	return recent, now - oldest.uptime
}

// ResetRecent empties the window of Recent, and keeps the totals.
func (s *StageHistograms) ResetRecent(now time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.snapshots = []stagesSnapshot{s.snapshot(now)}
}

// Reset forgets everything.
func (s *StageHistograms) Reset(now time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for stage := range StageCount {
		s.histograms[stage].Reset()
	}
	s.snapshots = []stagesSnapshot{{uptime: now}}
}

// DurationDistribution is the distribution of a stage. Percentiles are accurate to 6 percent.
type DurationDistribution struct{ micros histogram.Distribution }

// Count returns the number of durations.
func (d DurationDistribution) Count() uint64 { return d.micros.RunCount }

// Sum returns their sum in seconds.
func (d DurationDistribution) Sum() float64 { return float64(d.micros.Sum) / 1e6 }

// Percentile returns a duration that p percent did not exceed, or 0 if there are none.
func (d DurationDistribution) Percentile(p float64) time.Duration {
	return time.Duration(d.micros.Percentile(p)) * time.Microsecond
}

// Buckets returns cumulative counts by upper bound in seconds, as Prometheus wants them. The bounds
// double from 16 microseconds to 34 seconds.
func (d DurationDistribution) Buckets() map[float64]uint64 {
	buckets := map[float64]uint64{}
	for micros := int64(1 << 4); micros <= 1<<25; micros *= 2 {
		buckets[float64(micros)/1e6] = d.micros.CountBelow(micros)
	}
	return buckets
}
