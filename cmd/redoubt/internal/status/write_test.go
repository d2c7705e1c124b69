package status

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/health"
)

func member(name string, reachable bool, err error) health.Member {
	return health.Member{Name: name, Role: "voter", Address: "10.0.0.1:6379", Reachable: reachable, Responded: err == nil, Err: err,
		Version: "0.1.0", Uptime: 19 * time.Minute, LogSyncTime: 412 * time.Microsecond, ClientCount: 13, MemoryBytes: 92 << 20,
		DiskBytes: 13 << 20, AppliedIndex: 90}
}

func TestSummary(t *testing.T) {
	gone := errors.New("connection refused")
	leads := member("a", true, nil)
	leads.IsLeader = true
	learner := member("l", false, gone)
	learner.Role = "learner"
	for name, c := range map[string]struct {
		members []health.Member
		says    string
		works   bool
	}{
		"three of three": {[]health.Member{leads, member("b", true, nil), member("c", true, nil)},
			"Reads and writes work: 3 of 3 voters answer", true},
		"one lost": {[]health.Member{leads, member("b", true, nil), member("c", false, gone)},
			"2 of 3 voters answer, 2 are needed, so losing one more would stop the group", true},
		"not reachable from here": {[]health.Member{leads, member("b", true, gone), member("c", true, gone)},
			"Reads and writes work: 3 of 3", true},
		"two lost": {[]health.Member{leads, member("b", false, gone), member("c", false, gone)}, "lost its quorum", false},
		"no leader": {[]health.Member{member("a", true, nil), member("b", true, nil), member("c", true, nil)}, "no leader now",
			false},
		"alone": {[]health.Member{leads}, "the only voter", true},
		"a learner does not count": {[]health.Member{leads, member("b", true, nil), member("c", true, nil), learner},
			"3 of 3 voters", true},
	} {
		s := (&health.Group{Members: c.members, HasLeader: c.members[0].IsLeader}).Summary()
		says, works := s.Title+": "+s.QuorumText, s.Severity != health.Outage
		if !strings.Contains(says, c.says) || works != c.works {
			t.Errorf("%s: %q, %t; want %q, %t", name, says, works, c.says, c.works)
		}
	}
}

func TestWrite(t *testing.T) {
	leads := member("ams-1", true, nil)
	leads.IsLeader, leads.AppliedIndex = true, 100
	g := &Group{QueriedAddress: "10.0.0.1:6379", Revision: "253669", Group: health.Group{Term: "2", HasLeader: true,
		Alarms:  []health.Alarm{{Name: "FULLDISK", Member: "a2", Reason: "why"}},
		Members: []health.Member{leads, member("red\x1b[31m", true, nil), member("ams-3", false, errors.New("connection refused"))}}}
	var b strings.Builder
	if err := g.Write(&b); err != nil {
		t.Fatal(err)
	}
	want := "a2 refuses writes that need more space, because its disk is full. " +
		`2 of 3 voters answer, 2 are needed, so losing one more would stop the group.
ALARM FULLDISK, raised by a2: why
Revision 253669, term 2, as seen by 10.0.0.1:6379

NODE           ROLE    ADDRESS        VERSION  UP      BEHIND      DISK SYNC  CLIENTS  MEMORY  DATA   STATE
ams-1          leader  10.0.0.1:6379  0.1.0    19 min  0           410µs      13       92 MB   13 MB  answers
red\u001b[31m  voter   10.0.0.1:6379  0.1.0    19 min  10 entries  410µs      13       92 MB   13 MB  answers
ams-3          voter   10.0.0.1:6379  -        -       10 entries  -          -        -       -      LOST: connection refused
`
	if got := b.String(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestStoppingAndLostMembers(t *testing.T) {
	stopping, lost := member("a", true, nil), member("b", false, errors.New("gone"))
	stopping.IsStopping, lost.AppliedIndex = true, -1
	var b strings.Builder
	err := (&Group{Group: health.Group{Members: []health.Member{stopping, lost}}}).Write(&b)
	if got := b.String(); err != nil || strings.Contains(got, "entries") || !strings.Contains(got, "STOPPING") ||
		!strings.Contains(got, "1 will stop soon") {
		t.Errorf("got %v and\n%s", err, got)
	}
}
