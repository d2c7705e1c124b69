package sm

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// TestSemantics raises the version of a program that knows 3.
func TestSemantics(t *testing.T) {
	fs := vfs.NewMem()
	r := newRig(t, fs)
	r.m.o.NewestSemantics, r.o.NewestSemantics = 3, 3
	for _, step := range []struct {
		request, reply string
		want           uint64
	}{
		{" SEMANTICS 1", ":1", 1},
		{" SEMANTICS 2", ":2", 2},
		{" SEMANTICS 1", ":2", 2},
		{" SEMANTICS x", "-ERR invalid semantics version", 2},
		{" SEMANTICS 0", "-ERR invalid semantics version", 2},
		{" SEMANTICS", "-ERR wrong number of arguments for ' semantics' command", 2},
	} {
		if got := strings.TrimSuffix(r.do(step.request), "|"); got != step.reply || r.m.Semantics() != step.want {
			t.Errorf("%s = %s, and version %d; want %s, %d", step.request, got, r.m.Semantics(), step.reply, step.want)
		}
	}
	for version := uint64(1); version <= 3; version++ { // entries may be older than the state, or made by a member that knows more
		r.apply(SealBatchFor(version, nil, r.header(1), AppendCommand(nil, 0, words("COUNT n"))))
	}
	r.reopen()
	if got := r.m.Semantics(); got != 2 {
		t.Errorf("version %d after a restart, want 2", got)
	}
	if err := r.m.Close(); err != nil {
		t.Fatal(err)
	}
	older := New(Options{CommandTable: r.o.CommandTable, StoreOptions: r.o.StoreOptions, NewestSemantics: 1})
	if _, err := older.Open("data"); err == nil || !strings.Contains(err.Error(), "a newer version is needed") {
		t.Errorf("a program that knows 1 opens the state: %v", err)
	}
}

// TestUnknownSemantics: a member that does not know what the others mean stops.
func TestUnknownSemantics(t *testing.T) {
	for what, entry := range map[string]func(r *rig) []byte{
		"an entry": func(r *rig) []byte {
			return SealBatchFor(3, nil, r.header(1), AppendCommand(nil, 0, words("COUNT n")))
		},
		"a rise": func(r *rig) []byte {
			return SealBatchFor(2, nil, r.header(1), AppendCommand(nil, 0, [][]byte{[]byte(SemanticsCommand), []byte("3")}))
		},
	} {
		r := newRig(t, vfs.NewMem())
		r.m.o.NewestSemantics = 2
		if err := r.try(entry(r)); err == nil || !strings.Contains(err.Error(), "semantics version 3, where 2 is known") {
			t.Errorf("%s: %v", what, err)
		}
	}
}

func TestDecodeSemantics(t *testing.T) {
	m := New(Options{NewestSemantics: 2})
	for _, row := range []string{"", "\x02\x01", "\x01", "\x01\x00", "\x01\x01x", "\x01\x03"} {
		if _, err := m.decodeSemantics([]byte(row)); err == nil {
			t.Errorf("%q was taken for a row of the semantics version", row)
		}
	}
}

// changing returns a program in which MEAN behaves differently in each version from the second up
// to the one that it knows. SEEN reports that behavior at its position.
func changing(knows uint64) program {
	word := func(since func(keyspace.SemanticsVersion) bool) string {
		word := "first"
		for v := uint64(2); v <= knows; v++ {
			if since(keyspace.SemanticsVersion(v)) {
				word = "since " + strconv.FormatUint(v, 10)
			}
		}
		return word
	}
	return program{knows: knows, commands: []command.Spec{
		{Name: "MEAN", Arity: command.Exactly(2), Write: func(c *command.WriteCall) (resp.Value, error) {
			c.Tx.Put(c.At(1), mvcc.KeyAttrs{Type: mvcc.String}, []byte(word(c.Tx.Since)))
			return resp.BulkString(word(c.Tx.Since)), nil
		}},
		{Name: "SEEN", Arity: command.Exactly(2), Read: func(c *command.ReadCall) (resp.Value, error) {
			return resp.BulkString(word(c.View.Since)), nil
		}},
	}}
}

// TestSemanticsAtLogPosition checks that the version in force changes between two requests of one
// entry, whatever version the entry was made for.
func TestSemanticsAtLogPosition(t *testing.T) {
	r := newRig(t, vfs.NewMem())
	p := changing(2)
	r.o.CommandTable, r.o.NewestSemantics = command.NewTable(testCommands(), p.commands), p.knows
	r.reopen()
	seen := LocalOp{Kind: OpRead, Proto: resp.RESP2, Spec: r.o.CommandTable.Lookup([]byte("SEEN")), Args: words("SEEN k")}
	b := (&batch{}).command("MEAN k")
	b.local.Ops = append(b.local.Ops, seen)
	b.command(" SEMANTICS 2")
	b.local.Ops = append(b.local.Ops, seen)
	b.command("MEAN k")
	got := r.run(b)
	if want := []string{"$5|first|", "$5|first|", ":2|", "$7|since 2|", "$7|since 2|"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	r.reopen()
	r.expect(r.do("MEAN k"), "$7|since 2|")
	r.expect(r.multi(nil, "MEAN k", "SEEN k"), "*2|$7|since 2|$7|since 2|")
}

// changingLog returns random requests with many MEANs, and two version raises. A program that knows
// version 1 can apply what precedes the first raise, and one that knows 2 what precedes the second.
func changingLog(rng *rand.Rand) (log []request, rises [2]int) {
	some := randomLog(rng, 200)
	positions := []int{1 + rng.IntN(len(some)/2), len(some)/2 + 1 + rng.IntN(len(some)/2-1)}
	for i, q := range some {
		for n, at := range positions {
			if i == at {
				rises[n] = len(log)
				log = append(log, request{now: q.now, ops: []op{{args: []string{SemanticsCommand, strconv.Itoa(n + 2)}}}})
			}
		}
		mean := op{db: uint32(rng.IntN(worldDatabases)), args: []string{"MEAN", "key:" + strconv.Itoa(rng.IntN(8))}}
		if q.multi {
			q.ops = append(q.ops, mean)
		}
		log = append(log, q, request{now: q.now, ops: []op{mean}})
	}
	return log, rises
}

// TestLawUpgrade checks that a member has the same state as the others, whichever programs it ran,
// however it received the log, and whichever entries a newer program applied again.
func TestLawUpgrade(t *testing.T) {
	t.Parallel()
	eachSeed(t, func(t *testing.T, rng *rand.Rand) {
		log, rises := changingLog(rng)
		newest := newReplicaOf(t, changing(3))
		each := batches(log, one)
		old := newReplicaOf(t, changing(1))
		for i, e := range each { // entry 0 is no batch
			newest.apply([]entry{e})
			if i > rises[0] {
				continue
			}
			old.apply([]entry{e})
			if a, b := old.summary(), newest.summary(); a != b {
				t.Fatalf("entry %d: old %s, new %s", i, a, b)
			}
		}
		want := newest.summary()
		if err := old.m.Apply(sequence(each[rises[0]+1])); err == nil {
			t.Error("an old program goes on behind the rise")
		}

		r, at := newReplicaOf(t, changing(1)), 0
		for range rises {
			r.applyWithCrashes(rng, each, at, max(at, rises[r.knows-1]+1-rng.IntN(30)))
			r.program = changing(r.knows + 1)
			at = int(r.crash(rng))
		}
		r.applyWithCrashes(rng, each, at, len(each))
		if got := r.summary(); got != want {
			t.Errorf("upgraded: %s, want %s", got, want)
		}
		split := newReplicaOf(t, changing(3))
		split.apply(batches(log, one)[:1])
		for _, e := range batches(log, func() int { return 1 + rng.IntN(60) })[1:] {
			split.apply([]entry{e})
		}
		if got := split.summary(); got != want {
			t.Errorf("split: %s, want %s", got, want)
		}
	})
}

// applyWithCrashes applies a range of entries, and now and then loses some of them in a crash.
func (r *replicaRig) applyWithCrashes(rng *rand.Rand, entries []entry, at, to int) int {
	r.t.Helper()
	for crashes := 0; at < to; {
		n := 1 + rng.IntN(min(to-at, 20))
		r.apply(entries[at : at+n])
		at += n
		switch n := rng.IntN(6); {
		case n == 0:
			if err := r.m.Sync(); err != nil {
				r.t.Fatal(err)
			}
		case n == 1 && crashes < crashesMax:
			at = int(r.crash(rng))
			crashes++
		}
	}
	return at
}

func TestMachineCommandsNameTheirVersion(t *testing.T) {
	for name := range machineCommands {
		if _, ok := machineCommandSemantics[name]; !ok {
			t.Errorf("%q is missing from machineCommandNeeds, so it could be proposed to members that stop at it", name)
		}
	}
}
