package shards

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/resp"
)

func TestImportBeginsAgain(t *testing.T) {
	playSteps(t, func(source, target, _ stepNode) {
		fetch := func() error { return target.fetch(target.table()) }
		source.wantOperation("MOVE 1-4 "+target.address, "+OK")
		target.succeeds(fetch())
		if s, _ := target.Stats(); s.CopyingSlots != 4 || s.MovedFraction != 0 {
			t.Errorf("at the beginning of a move: %+v", s)
		}
		source.answer(opText(slot.HandOff), helloReply(ShardStatus{Table: source.table()})) // it has aborted the handoff already
		target.want(fetch(), "begins again: "+slot.ErrOutdated.Error())

		for _, paused := range []bool{true, false} {
			target.o.ClientsPaused = func() bool { return paused }
			target.succeeds(target.sweep(target.table()))
			target.want(target.table().Stale.Empty(), fmt.Sprint(!paused))
		}

		target.succeeds(fetch())
		target.o.GrowthRefusal = func() resp.Value { return commit.OutOfMemory }
		target.answer(opText(slot.AbortImport), refused, asUsual)
		target.want(fetch(), "refused")
		target.want(fetch(), "begins again: this shard refuses writes")
	})
}

func TestSilentImporterRetainsNoHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(Options{})
		c.importersByShardID[1] = importingShard{10, time.Now().Add(-importerTTL - 1)}
		c.importersByShardID[2] = importingShard{20, time.Now().Add(-importerTTL)}
		if got := c.RetainedRevision(); got != 20 {
			t.Errorf("RetainedRevision = %d, want 20", got)
		}
	})
}
