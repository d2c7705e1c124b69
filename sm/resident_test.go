package sm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// TestReadsMakeValuesResident checks that a cold value is in memory once it was read by a request,
// an inline read or a read outside apply, but not beyond SetResidentLimit.
func TestReadsMakeValuesResident(t *testing.T) {
	for name, read := range map[string]func(r *rig){
		"request": func(r *rig) { r.do("SHOW big") },
		"inline read": func(r *rig) {
			var b batch
			b.command("PUT other 1")
			r.addInlineRead(&b, "SHOW big")
			r.run(&b)
		},
		"reader": func(r *rig) {
			r.m.RLock()
			view := r.m.View(0, r.now, true)
			var call command.ReadCall
			call.Reset([][]byte{[]byte("SHOW"), []byte("big")}, &view, resp.RESP2)
			r.m.RunRead(&call, r.o.CommandTable.Lookup([]byte("SHOW")))
			r.m.RUnlock()
			r.m.MakeResident(view.Loaded())
		},
	} {
		r := newRig(t, vfs.NewMem())
		r.do("PUT big " + strings.Repeat("x", 5000))
		r.reopen()
		for _, c := range []struct {
			below int64
			cold  bool
		}{{1, true}, {0, false}} {
			r.m.SetResidentLimit(ResidentLimit{BytesMax: c.below})
			read(r)
			if it, ok := r.m.Space().Store.View().Lookup(mvcc.KeyspaceID(1), []byte("big")); !ok || it.ValueOnDisk != c.cold {
				t.Errorf("%s, with %d bytes for values: there %v, cold %v, want %v", name, c.below, ok, it.ValueOnDisk, c.cold)
			}
		}
	}
}

// Writes stay within the limit without any maintenance, and values that are read displace the
// others.
func TestReadsDisplaceUnusedValues(t *testing.T) {
	const keys, hot, size, limit = 300, 40, 10_000, 1 << 20
	r := newRig(t, vfs.NewMem())
	r.m.SetResidentLimit(ResidentLimit{BytesMax: limit, OffloadsValues: true})
	store := r.m.Space().Store
	run := func(line string) {
		r.do(line)
		if used := store.DataMemory().UsedBytes; used > limit {
			t.Fatalf("%d bytes are used after %.20s, want at most %d", used, line, limit)
		}
	}
	for i := range keys {
		run(fmt.Sprint("PUT k", i, " ", strings.Repeat("x", size)))
	}
	cold := func() (n int) {
		for i := range hot {
			if it, _ := store.View().Lookup(1, fmt.Append(nil, "k", i)); it.ValueOnDisk {
				n++
			}
		}
		return n
	}
	if cold() < hot/2 {
		t.Fatalf("only %d of the %d oldest values are cold", cold(), hot)
	}
	for i := range 4 * hot {
		run(fmt.Sprint("SHOW k", i%hot))
	}
	if n := cold(); n > 0 {
		t.Errorf("%d of %d values are still cold after four reads each", n, hot)
	}
}

// Apply leaves the disk reads of inline reads to another goroutine. They see the value as of their
// position, even after compaction has removed it.
func TestInlineReadOfColdValueIsDeferred(t *testing.T) {
	r := newRig(t, vfs.NewMem())
	value := strings.Repeat("x", 5000)
	r.do("PUT big " + value)
	r.reopen()
	var b batch
	b.command("PUT other 1")
	r.addInlineRead(&b, "SHOW big")
	b.local.Ops[1].DeferLongReads = true
	b.command("PUT big new")
	r.run(&b)
	deferred := b.local.Ops[1].DeferredRead
	if deferred == nil || deferred.PinnedKeys == nil {
		t.Fatal("apply has read the disk")
	}
	r.do(fmt.Sprint("FORGET ", r.revision()))
	store := r.m.Space().Store
	compaction := store.Begin()
	tx := compaction.Tx()
	freed := tx.CompactStep(1000)
	tx.Commit()
	if err := compaction.Commit(store.Applied()); err != nil || freed == 0 {
		t.Fatalf("compaction freed %d versions: %v", freed, err)
	}
	r.m.RLock()
	defer r.m.RUnlock()
	view, _ := r.m.Space().Resume(deferred.PinnedKeys)
	defer view.Release()
	if got, _, err := view.String([]byte("big")); string(got) != value || err != nil {
		t.Errorf("the deferred read got %.20q, %v", got, err)
	}
}

// The hand of the CLOCK algorithm has to cross all cold keys before it comes back to the new ones.
func TestLimitHoldsAmongManyColdKeys(t *testing.T) {
	const coldKeys, size, capacity = 40_000, 10_000, 2 << 20
	r := newRig(t, vfs.NewMem())
	store := r.m.Space().Store
	var b batch
	for i := range coldKeys {
		b.command(fmt.Sprint("PUT cold", i, " 1"))
	}
	r.run(&b)
	limit := store.DataMemory().UsedBytes + capacity
	r.m.SetResidentLimit(ResidentLimit{BytesMax: limit, OffloadsValues: true})
	for i := range 4 * capacity / size {
		r.do(fmt.Sprint("PUT new", i, " ", strings.Repeat("x", size)))
		if excess := store.DataMemory().UsedBytes - limit; excess > 2*coldKeys*offloadBytesPerStep {
			t.Fatalf("after %d values the limit is exceeded by %d bytes", i+1, excess)
		}
	}
}

// A rolled-back rename leaves its key's handle and revision to the next one. The value that was
// loaded under them belongs to another key.
func TestRollbackForgetsLoadedValues(t *testing.T) {
	a, b := strings.Repeat("a", 5000), strings.Repeat("b", 5000)
	rename := func(tx *keyspace.Tx, from, to string) {
		if _, err := tx.Rename([]byte(from), []byte(to), false); err != nil {
			t.Error(err)
		}
	}
	r := newRig(t, vfs.NewMem())
	r.o.CommandTable = command.NewTable(append(testCommands(),
		command.Spec{Name: "REGRET", Arity: command.Exactly(1), Write: func(c *command.WriteCall) (resp.Value, error) {
			before := c.Tx.Mark()
			rename(c.Tx, "a", "x")
			it, _ := c.Tx.Lookup([]byte("x"))
			c.Tx.Value(it)
			c.Tx.Rollback(before)
			return resp.OK(), nil
		}},
		command.Spec{Name: "MOVE", Arity: command.Exactly(3), Write: func(c *command.WriteCall) (resp.Value, error) {
			rename(c.Tx, string(c.At(1)), string(c.At(2)))
			return resp.OK(), nil
		}}))
	r.do("PUT a " + a)
	r.do("PUT b " + b)
	r.reopen()
	r.run((&batch{}).command("REGRET").command("MOVE b y"))
	if got := r.do("SHOW y"); !strings.Contains(got, b) {
		t.Errorf("y = %.20s, want the value of b", got)
	}
}
