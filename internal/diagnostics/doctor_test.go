package diagnostics

import (
	"strings"
	"testing"
	"time"
)

const ms = time.Millisecond

func TestFindings(t *testing.T) {
	member := func(m MemberLatency) GroupLatency {
		m.Name = "b:1"
		return GroupLatency{HasLeader: true, OtherMembers: []MemberLatency{m}}
	}
	healthy := member(MemberLatency{RoundTrip: 2 * ms, DiskSaveMedian: 3 * ms, AckMedian: 8 * ms, LongestAck: 40 * ms})
	for _, c := range []struct {
		group    GroupLatency
		stages   map[LatencyStage][]time.Duration
		commands []SlowCommand
		want     string // the beginning of the only finding, or "" if there is none
	}{
		{group: healthy, stages: map[LatencyStage][]time.Duration{StageFsync: {3 * ms, 3 * ms, 50 * ms}, StageWrite: {9 * ms}}},
		{want: "No leader"},
		{group: GroupLatency{HasLeader: true, DiskSaveMedian: 30 * ms}, want: "Slow disk on this node: an fsync takes 30 ms"},
		{group: healthy, stages: map[LatencyStage][]time.Duration{StageFsync: {20 * ms}}, want: "Slow disk on this node"},
		{group: healthy, stages: map[LatencyStage][]time.Duration{StageFsync: {ms, ms, time.Second}},
			want: "The disk of this node stalled"},
		{group: member(MemberLatency{SinceLastResponse: time.Minute, LongestAck: time.Minute}), want: "Unreachable member b:1"},
		{group: member(MemberLatency{DiskSaveMedian: 40 * ms, AckMedian: 85 * ms, IsLeader: true}),
			want: "Slow disk on member b:1 (leader)"},
		{group: member(MemberLatency{DiskSaveMedian: 12 * ms, RoundTrip: 80 * ms}),
			want: "Slow link to member b:1: a round trip takes 80 ms"},
		{group: member(MemberLatency{DiskSaveMedian: 12 * ms, AckMedian: 90 * ms}), want: "Slow link to member b:1, or"},
		{group: member(MemberLatency{AckMedian: 90 * ms}), want: "Slow member b:1"},
		{group: member(MemberLatency{DiskSaveMedian: ms, AckMedian: 2 * ms, LongestAck: time.Second}), want: "Member b:1 stalled"},
		{group: healthy, commands: []SlowCommand{{Name: "SORT", Key: `"k"`, KeyBytes: 3 << 20}}, want: `Large key "k" (3.0 MB): SORT`},
		{group: healthy, commands: []SlowCommand{{Name: "EVAL", Key: `"k"`, KeyBytes: 99}}, want: `Slow command: EVAL on "k"`},
		{group: healthy, stages: map[LatencyStage][]time.Duration{StageWrite: {time.Minute}, StageReplication: {time.Minute}},
			want: "The stage write-replication took up to 6"},
	} {
		var stages StageHistograms
		for stage, list := range c.stages {
			for _, d := range list {
				stages.Record(stage, int64(d), 1)
			}
		}
		s := LatencyMeasurements{Group: c.group, SlowCommands: c.commands}
		s.StageDurations, s.Period = stages.Recent(time.Minute)
		got := s.findings()
		if len(got) != min(len(c.want), 1) || !strings.HasPrefix(strings.Join(got, ""), c.want) {
			t.Errorf("want the finding %q, got\n%s", c.want, s.Report())
		}
	}
}

func TestRecentStages(t *testing.T) {
	var s StageHistograms
	now := time.Duration(0)
	for ; now < time.Hour; now += time.Second {
		s.Advance(now)
		s.Record(StageWrite, int64(ms), 1)
		recent, period := s.Recent(now)
		if got, want := recent[StageWrite].Count(), uint64(period/time.Second)+1; got != want {
			t.Fatalf("after %v: %d writes in %v, want %d", now, got, period, want)
		}
		if period < min(now, 4*time.Minute) || period > 5*time.Minute {
			t.Fatalf("after %v the period is %v", now, period)
		}
	}
	s.ResetRecent(now)
	recent, _ := s.Recent(now)
	total := s.Total(StageWrite)
	if below := total.Buckets(); recent[StageWrite].Count() != 0 || total.Sum() != 3.6 || below[0.000512] != 0 || below[0.001024] != 3600 {
		t.Errorf("after ResetRecent: %d recent writes, a total of %v s, buckets %v", recent[StageWrite].Count(), total.Sum(), below)
	}
	s.Reset(now)
	s.Record(StageWrite, int64(ms), 2)
	if recent, _ := s.Recent(now); recent[StageWrite].Count() != 2 || s.Total(StageWrite).Count() != 2 {
		t.Errorf("after Reset: %d recent writes of %d, want 2 of 2", recent[StageWrite].Count(), s.Total(StageWrite).Count())
	}
}
