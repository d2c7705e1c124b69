package members

import (
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/internal/health"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/sm"
)

func TestOnlyAQuorumOutvotes(t *testing.T) {
	for _, test := range []struct {
		hashes string // of the nodes 1, 2 ...; "-" did not answer
		voters int    // the first nodes; the others are learners
		want   bool   // node 1 is outvoted
	}{
		{"abb", 3, true}, {"aab", 3, false}, {"abc", 3, false}, {"ab-", 3, false}, {"-bb", 3, false}, {"ab", 2, false},
		{"abb--", 5, false}, {"abbb-", 5, true}, {"abb", 1, false}, {"ab-bb", 3, false}, {"abbc", 4, false},
	} {
		c := hashComparison{hashesByNode: map[uint64]uint64{}}
		for i, hash := range test.hashes {
			if hash != '-' {
				c.hashesByNode[uint64(i+1)] = uint64(hash)
			}
		}
		if got := c.isOutvoted(1, []uint64{1, 2, 3, 4, 5}[:test.voters]); got != test.want {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}

func TestRepairInterval(t *testing.T) {
	now := time.Now()
	for age, allowed := range map[time.Duration]bool{
		repairIntervalMin - 1: false, repairIntervalMin: true, -time.Minute: false, -24 * time.Hour: true,
	} {
		if err := checkRepairInterval(&datadir.Repair{Time: now.Add(-age)}, now); (err == nil) != allowed {
			t.Errorf("%v after a repair: %v", age, err)
		}
	}
}

func TestWhichGroupMayReplaceAMember(t *testing.T) {
	var r repairer
	var h HelloReply
	var g health.Group
	for _, test := range []struct {
		name   string
		change func()
		want   string
	}{
		{"its own", func() {}, ""},
		{"no identity", func() { r.identity = replica.Identity{} }, ""},
		{"a wrong identity", func() { r.identity = replica.Identity{NodeID: 9, GroupID: 9} }, ""},
		{"no MEMBERS", func() { r.file = membersFile{} }, ""},
		{"a new group at a member's address", func() { h.GroupID = 8 }, "another group"},
		{"no quorum", func() { h.LeaderID = 0 }, "no leader"},
		{"removed", func() { h.Members = nil }, "does not list this node"},
		{"removed, by hand", func() { h.Members, r.isManual = nil, true }, ""},
		{"a copy of a running member", func() { g.Members[0].Reachable = true }, "has answered"},
		{"this one is corrupt", func() { g.Alarms = []health.Alarm{{Name: Corrupt, Node: FormatID(1)}} }, ""},
		{"another is corrupt", func() { g.Alarms = []health.Alarm{{Name: Corrupt, Node: FormatID(2)}} }, "CORRUPT"},
	} {
		r = repairer{Group: &Group{OwnAddresses: Addresses{ClientAddress: "a:1"}},
			identity: replica.Identity{NodeID: 1, GroupID: 7}, file: membersFile{groupID: 7}}
		h = HelloReply{State: stateMember, GroupID: 7, LeaderID: 2, Members: []Member{{Member: sm.Member{NodeID: 1, ClientAddress: "a:1"}}}}
		g = health.Group{Members: []health.Member{{ID: FormatID(1)}, {ID: FormatID(2), Reachable: true}}}
		test.change()
		if err := r.checkGroup(&h, &g); (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, want %q", test.name, err, test.want)
		}
	}
}
