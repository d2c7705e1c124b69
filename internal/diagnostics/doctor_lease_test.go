package diagnostics

import (
	"strings"
	"testing"
)

func TestDoctorNamesHolderWithShortWaits(t *testing.T) {
	for share, want := range map[float64]bool{0.019: false, 0.02: true, 0.4: true} {
		l := LatencyMeasurements{Group: GroupLatency{HasLeader: true, OtherMembers: []MemberLatency{{Name: "web1", LeaseWaitShare: share}}}}
		if report := l.Report(); strings.Contains(report, "read lease of member web1") != want {
			t.Errorf("with a share of %v:\n%s", share, report)
		}
	}
}
