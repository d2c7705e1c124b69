package admin

import (
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

func TestHumanBytes(t *testing.T) {
	for n, want := range map[int64]string{1023: "1023B", 1024: "1.00K", 1<<20 - 1: "1024.00K", 1 << 20: "1.00M", 3 << 29: "1.50G"} {
		if got := humanBytes(n); got != want {
			t.Errorf("humanBytes(%d) = %s, want %s", n, got, want)
		}
	}
}

func TestCountersDoNotFallWithoutAState(t *testing.T) {
	state := simulate.NewStandalone(t)
	state.Do("SADD", "s", "m")
	state.Do("UNLINK", "s")
	nd := &Node{Env: Env{Machine: state.Machine}}
	before := nd.Removals()
	state.Close()
	if after := nd.Removals(); after != before || before.DeletedCollections != 1 {
		t.Errorf("the counters are %+v, and then %+v", before, after)
	}
}
