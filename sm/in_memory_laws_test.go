package sm

import (
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/mvcc"
)

func newReplicaInMemory(t testing.TB) *replicaRig {
	return newReplicaOf(t, program{memory: mvcc.NewMemoryFS(func() int64 { return math.MaxInt64 }, nil)})
}

// compactAlone compacts without an entry, and frees all that it can.
func (r *replicaRig) compactAlone(rev uint64) {
	store := r.m.Space().Store
	for _, step := range []func(*mvcc.Tx){
		func(tx *mvcc.Tx) { _ = tx.Compact(rev) }, // it may be compacted already
		func(tx *mvcc.Tx) { tx.CompactStep(math.MaxInt) },
	} {
		b := store.Begin()
		store.Lock()
		tx := b.Tx()
		step(tx)
		tx.Commit()
		store.Unlock()
		if err := b.Commit(store.Applied()); err != nil {
			r.t.Fatal(err)
		}
	}
}

// checkMembersInMemory passes a state from member to member, most of which are in memory. Later
// entries and a compaction overtake each snapshot before it is written. The last member must have
// the same hashes as one that has applied all entries.
func checkMembersInMemory(t *testing.T, rng *rand.Rand, entries []entry, want string) {
	t.Helper()
	member := newReplicaInMemory(t)
	applied := 0
	for part := range slices.Chunk(entries, 1+len(entries)/(4+rng.IntN(8))) {
		member.apply(part)
		applied += len(part)
		store := member.m.Space().Store
		member.compactAlone(store.Revision() - rng.Uint64N(1+min(store.Revision(), 20)))
		source, err := member.m.Prepare()
		if err != nil {
			t.Fatal(err)
		}
		member.apply(entries[applied:min(applied+len(part), len(entries))])
		member.compactAlone(store.Revision())
		var stream strings.Builder
		if err := errors.Join(source.WriteTo(&stream, nil), source.Close()); err != nil {
			t.Fatal(err)
		}
		if rng.IntN(4) == 0 {
			member = newReplica(t)
		} else {
			member = newReplicaInMemory(t)
		}
		if err := member.m.Recover(strings.NewReader(stream.String()), nil); err != nil {
			t.Fatal(err)
		}
	}
	if got := member.summary(); got != want {
		t.Errorf("after snapshots of members in memory: %s, want %s", got, want)
	}
}

func TestLawTypedInMemory(t *testing.T) {
	t.Parallel()
	eachTypedSeed(t, func(t *testing.T, rng *rand.Rand, log []request) {
		entries := batches(log, func() int { return 1 + rng.IntN(20) })
		want := newReplica(t)
		want.apply(entries)
		checkMembersInMemory(t, rng, entries, want.summary())
	})
}
