package members

import (
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/datadir"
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
