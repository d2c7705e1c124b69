package server

import (
	"fmt"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/sm"
)

// Only a pass that frees little is followed by a long pause. That holds even if deletions during
// the pass leave more unused memory than there was before it.
func TestPauseAfterDefragmentation(t *testing.T) {
	t.Parallel()
	for _, pinned := range []bool{false, true} {
		t.Run(fmt.Sprint("pinned=", pinned), func(t *testing.T) {
			g := &memoryGovernor{conf: conf.Default(), clock: members.NewClock(nil)}
			g.machine = sm.New(sm.Options{CommandTable: command.NewTable(command.Families()...)})
			if _, err := g.machine.Open(t.TempDir()); err != nil {
				t.Fatal(err)
			}
			defer g.machine.Close()
			store := g.machine.Space().Store
			for _, key := range fragment(t, store, 8<<10) {
				if pinned {
					item, _ := store.View().Lookup(1, key)
					value := store.View().PinValue(item)
					defer value.Release()
				}
			}
			before := g.fragmentation()

			const passTime = time.Hour
			g.defrag.passStartNanos = -int64(passTime)
			if !g.machine.BeginDefragment(1) {
				t.Fatal("there is nothing to defragment")
			}
			g.defragRunning.Store(true)
			fragment(t, store, 16<<10)
			for g.defragRunning.Load() {
				g.defragment()
			}

			if after := g.fragmentation(); after <= before {
				t.Fatalf("fragmentation went from %d to %d bytes, but the test needs it to grow", before, after)
			}
			if pause := time.Duration(g.defrag.nextPassNanos - g.clock.Mono()); (pause > passTime) != pinned {
				t.Errorf("a pass of %s is followed by a pause of %s", passTime, pause)
			}
		})
	}
}

// fragment writes values of one size and deletes nine in ten. It returns the remaining keys.
func fragment(t *testing.T, store *mvcc.Store, valueLen int) (remaining [][]byte) {
	t.Helper()
	forEachKey := func(change func(tx *mvcc.Tx, i int, key []byte)) {
		batch := store.Begin()
		store.Lock()
		tx := batch.Tx()
		for i := range 1000 {
			change(tx, i, fmt.Append(nil, valueLen, ":", i))
		}
		tx.Commit()
		store.Unlock()
		if err := batch.Commit(store.Applied() + 1); err != nil {
			t.Fatal(err)
		}
	}
	value := make([]byte, valueLen)
	forEachKey(func(tx *mvcc.Tx, _ int, key []byte) { tx.Put(1, key, mvcc.KeyAttrs{Type: mvcc.String}, value) })
	forEachKey(func(tx *mvcc.Tx, i int, key []byte) {
		if i%10 == 0 {
			remaining = append(remaining, key)
		} else {
			tx.Delete(1, key)
		}
	})
	return remaining
}
