package sm

import (
	"math/rand/v2"
	"testing"

	"github.com/redoubt-db/redoubt/mvcc"
)

// After the skipped revisions, the state of a lost group's survivor continues like a state that was
// restored there.
func TestLawRecover(t *testing.T) {
	t.Parallel()
	eachSeed(t, func(t *testing.T, rng *rand.Rand) {
		r := newReplica(t)
		r.apply(batches(anyLog(rng, randomLog(rng, 100), 300), func() int { return 1 + rng.IntN(10) }))
		rev, bump := r.m.Space().Store.Revision(), rng.Uint64N(2)*1e9
		want := content(t, r, rev)
		again := restored(t, r, rev, bump)
		if err := r.m.Close(); err != nil {
			t.Fatal(err)
		}
		if err := Rebase("data", mvcc.Options{FS: r.fs}, bump); err != nil {
			t.Fatal(err)
		}
		r.open()
		if got := content(t, r, rev+bump); got != want {
			t.Fatalf("content at %d is %x, want %x as at %d", rev+bump, got, want, rev)
		}
		more := batches(anyLog(rng, randomLog(rng, 50), 100), one)
		r.apply(more)
		again.apply(more)
		now := r.m.Space().Store.Revision()
		if got, want := content(t, r, now), content(t, again, again.m.Space().Store.Revision()); got != want ||
			now != again.m.Space().Store.Revision() {
			t.Errorf("content at %d is %x, and %x of what was restored", now, got, want)
		}
		if err := r.m.Sync(); err != nil {
			t.Fatal(err)
		}
		said := r.summary()
		if r.crash(rng); r.summary() != said {
			t.Errorf("after a restart %s, want %s", r.summary(), said)
		}
	})
}
