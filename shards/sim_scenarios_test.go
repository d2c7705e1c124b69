package shards

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// These scenarios need more coincidences than random faults bring. The simulation's checks judge
// them, and each fails with its bug from test/lib/simulate/testdata/bugs.txt.

func playScenario(t *testing.T, play func(s *simCluster, source, target *simShard)) {
	simCampaign.Play(t, 1, func(r *simulate.Run) {
		s := newSimCluster(r, 2)
		defer s.close()
		play(s, s.shards[0], s.shards[1])
		s.finish()
	})
}

// TestScenarioBacklogAtHandoff: the writes just before the handoff need more than one page.
func TestScenarioBacklogAtHandoff(t *testing.T) {
	playScenario(t, func(s *simCluster, source, target *simShard) {
		s.clients.wantsLargeWrite = true
		s.move(source.members[0].process, "a", target)
		if s.run(3 * time.Second); len(s.clients.markers) == 0 {
			s.Failf("nothing was written during the move")
		}
	})
}

// TestScenarioPageOfEarlierMove: a page that says that all keys are copied reaches the log again
// during the next move.
func TestScenarioPageOfEarlierMove(t *testing.T) {
	playScenario(t, func(s *simCluster, source, target *simShard) {
		source.setMarkers("{a}", 2)
		s.move(source.members[0].process, "b", target)
		s.run(3 * time.Second)
		page := slices.IndexFunc(target.log, func(e simEntry) bool { return bytes.Contains(e.request, []byte(`"op":"`+slot.ImportPage)) })
		s.move(source.members[0].process, "a", target)
		if page < 0 || !s.runUntil(3*time.Second, func() bool { return target.newestTable.Import != nil }) {
			s.Failf("the moves do not happen")
			return
		}
		target.commit(target.log[page].request, target.members[1], func([]byte) {})
	})
}

// TestScenarioReadOnlyChangesMember: the member that has served a client's reads dies, and the
// other one lags.
func TestScenarioReadOnlyChangesMember(t *testing.T) {
	playScenario(t, func(s *simCluster, owner, other *simShard) {
		owner.members[1].lagsUntil = s.Now() + 5*time.Second
		c := other.members[0].process.newClient("the client")
		c.appendToken("a", func() { c.readStale("a") })
		if s.run(time.Second); c.seenLengths["a"] == 0 {
			s.Failf("the client has not read its write")
		}
		owner.members[0].process.kill()
		s.run(time.Second)
		c.readStale("a")
		s.run(5 * time.Second)
		owner.members[0].start()
	})
}
