package diagnostics

import (
	"strings"
	"testing"
	"time"
)

func TestDoctorNamesHolderWithShortWaits(t *testing.T) {
	for share, want := range map[float64]bool{0.019: false, 0.02: true, 0.4: true} {
		l := LatencyMeasurements{Group: GroupLatency{HasLeader: true, OtherMembers: []MemberLatency{{Name: "web1", LeaseWaitShare: share}}}}
		if report := l.Report(); strings.Contains(report, "read lease of member web1") != want {
			t.Errorf("with a share of %v:\n%s", share, report)
		}
	}
}

func TestDoctorMentionsOnlyABackoffThatRuns(t *testing.T) {
	for backoff, want := range map[time.Duration]bool{0: false, time.Millisecond: true, time.Minute: true} {
		m := MemberLatency{Name: "web1", LeaseStalls: 1, LeaseBackoff: backoff}
		l := LatencyMeasurements{Group: GroupLatency{HasLeader: true, OtherMembers: []MemberLatency{m}}}
		if report := l.Report(); strings.Contains(report, "It gets no lease") != want {
			t.Errorf("with a backoff of %v:\n%s", backoff, report)
		}
	}
}
