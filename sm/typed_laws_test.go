package sm

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// The laws of the machine for keys of all types. The content of a revision is recorded while it is
// the newest, and all later reads of that revision are compared with it.

const (
	typedSeeds    = 6
	typedRequests = 250
	typedLooks    = 12 // revisions of a log that are probed
)

// eachTypedSeed is eachSeed with a log of random commands. REDOUBT_SIM_SEEDS makes for a longer
// search.
func eachTypedSeed(t *testing.T, law func(t *testing.T, rng *rand.Rand, log []request)) {
	someTypedSeeds(t, typedSeeds, law)
}

func someTypedSeeds(t *testing.T, seeds int, law func(t *testing.T, rng *rand.Rand, log []request)) {
	if testing.Short() {
		seeds = 2
	}
	if n, err := strconv.Atoi(os.Getenv("REDOUBT_SIM_SEEDS")); err == nil {
		seeds = n
	}
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 3))
			law(t, rng, newGrammar(t, rng).log(typedRequests))
		})
	}
}

// seen is what some revisions showed when each was the newest.
type seen map[uint64]string

// look writes down what the newest revision shows.
func (s seen) look(r *replicaRig) {
	store := r.m.Space().Store
	if rev := store.Revision(); rev > 0 {
		s[rev] = r.hashes(rev) + "\n" + r.probe(0)
	}
}

// check compares the revisions that can still be read.
func (s seen) check(t *testing.T, r *replicaRig) {
	t.Helper()
	for rev, want := range s {
		if rev < r.m.Space().Store.Compacted() {
			continue
		}
		_, hash, _ := strings.Cut(r.hashes(rev), ", ")
		if !strings.Contains(want, ", "+hash+"\n") {
			t.Errorf("%s, want %.200s", hash, want)
		}
		_, want, _ = strings.Cut(want, "\n")
		if line := differs(r.probe(rev), want); line != "" {
			t.Fatalf("at revision %d: %s", rev, line)
		}
	}
}

// A view of an old revision gives the replies that it gave while it was current, and the history of
// elements explains the difference.
func TestLawTypedHistory(t *testing.T) {
	t.Parallel()
	eachTypedSeed(t, func(t *testing.T, rng *rand.Rand, log []request) {
		r, was := newOffloadingReplica(t, rng), seen{}
		for i, e := range batches(log, one) {
			r.apply([]entry{e})
			if rng.IntN(len(log)) < typedLooks || i == len(log) {
				was.look(r)
			}
		}
		was.check(t, r)
		r.checkHistories()
	})
}

// Any split of a log gives the same state, and so does a crash anywhere, and a snapshot of any
// moment.
func TestLawTypedSplitCrashSnapshot(t *testing.T) {
	t.Parallel()
	eachTypedSeed(t, func(t *testing.T, rng *rand.Rand, log []request) {
		log = anyLog(rng, log, 100)
		want, was := newReplica(t), seen{}
		for _, e := range batches(log, one) {
			want.apply([]entry{e})
			if rng.IntN(len(log)) < typedLooks {
				was.look(want)
			}
		}
		entries := batches(log, func() int { return 1 + rng.IntN(20) })
		crashed, fromSnapshot := newOffloadingReplica(t, rng), newOffloadingReplica(t, rng)
		for at, crashes := 0, 0; at < len(entries); {
			n := 1 + rng.IntN(min(len(entries)-at, 10))
			crashed.apply(entries[at : at+n])
			at += n
			switch n := rng.IntN(6); {
			case n == 0:
				if err := crashed.m.Sync(); err != nil {
					t.Fatal(err)
				}
			case n == 1 && crashes < crashesMax:
				at = int(crashed.crash(rng))
				crashes++
			}
		}
		crashed.handTo(fromSnapshot)
		if rng.IntN(2) == 0 {
			fromSnapshot.crash(rng)
		}
		for _, r := range []*replicaRig{crashed, fromSnapshot} {
			if got := r.summary(); got != want.summary() {
				t.Errorf("%s, want %s", got, want.summary())
			}
			was.check(t, r)
		}
		fromSnapshot.checkHistories()
	})
}

// handTo makes another replica of the state, by a snapshot.
func (r *replicaRig) handTo(other *replicaRig) {
	r.t.Helper()
	src, err := r.m.Prepare()
	if err != nil {
		r.t.Fatal(err)
	}
	var stream strings.Builder
	if err := errors.Join(src.WriteTo(&stream, nil), src.Close()); err != nil {
		r.t.Fatal(err)
	}
	if err := other.m.Recover(strings.NewReader(stream.String()), nil); err != nil {
		r.t.Fatal(err)
	}
}

// Compaction in steps of any size and at any time changes no view from its revision on, on replicas
// that crash.
func TestLawTypedCompaction(t *testing.T) {
	t.Parallel()
	eachTypedSeed(t, func(t *testing.T, rng *rand.Rand, plain []request) {
		var padded []request // placeholders for compaction in the uncompacted log, since random numbers depend on the count of requests
		for _, q := range plain {
			padded = append(padded, q)
			if rng.IntN(3) == 0 {
				padded = append(padded, request{now: q.now, ops: []op{{args: []string{command.Tick}}}})
			}
		}
		want, was, log := newReplica(t), seen{}, slices.Clone(padded)
		compacted := uint64(0)
		for i, e := range batches(padded, one) {
			want.apply([]entry{e})
			if rng.IntN(len(plain)) < typedLooks {
				was.look(want)
			}
			if i == 0 || padded[i-1].ops[0].args[0] != command.Tick {
				continue
			}
			args := []string{command.CompactStep, fmt.Sprint(1 + rng.IntN(200))}
			if rng.IntN(3) == 0 {
				compacted += rng.Uint64N(want.m.Space().Store.Revision() - compacted + 1)
				args = []string{"COMPACT", fmt.Sprint(compacted)}
			}
			log[i-1].ops = []op{{args: args}}
		}
		r := newOffloadingReplica(t, rng)
		entries := batches(log, func() int { return 1 + rng.IntN(10) })
		for at := 0; at < len(entries); {
			n := 1 + rng.IntN(min(len(entries)-at, 10))
			r.apply(entries[at : at+n])
			if at += n; rng.IntN(10) == 0 {
				at = int(r.crash(rng))
			}
		}
		other := newOffloadingReplica(t, rng)
		r.handTo(other)
		for _, r := range []*replicaRig{r, other} {
			if got := r.summary(); got != want.summary() {
				t.Errorf("%s, want %s", got, want.summary())
			}
			was.check(t, r)
			r.checkHistories()
		}
	})
}

// A command that fails in the middle of a MULTI block leaves nothing behind.
func TestLawTypedRollback(t *testing.T) {
	t.Parallel()
	eachTypedSeed(t, func(t *testing.T, rng *rand.Rand, plain []request) {
		g := newGrammar(t, rng)
		var log []request
		for _, q := range plain {
			if q.multi {
				var ops []op
				for _, o := range q.ops {
					for rng.IntN(2) == 0 {
						if bad := g.op(); bad.args[0][0] != ' ' && bad.args[0] != "SPOP" { // its random numbers would differ
							bad.args = append([]string{"SPOIL"}, bad.args...)
							ops = append(ops, bad)
						}
					}
					ops = append(ops, o)
				}
				q.ops = ops
			}
			log = append(log, q)
		}
		r := newOffloadingReplica(t, rng)
		for _, e := range batches(log, one) {
			r.apply([]entry{e})
		}
		if got, want := r.summary(), reference(t, plain).summary(); got != want {
			t.Errorf("%s, want %s", got, want)
		}
		r.checkHistories()
	})
}

var errInjected = command.Error("ERR spoiled")

// failAfter is a command that runs another one and then fails.
func failAfter(table func() *command.Table) []command.Spec {
	return []command.Spec{{Name: "SPOIL", Arity: command.AtLeast(2), Write: func(c *command.WriteCall) (v resp.Value, err error) {
		if spec := table().Lookup(c.At(1)); spec.Write != nil && spec.Arity.Allows(c.Len()-1) {
			var inner command.WriteCall
			inner.Reset(c.From(1), c.Tx, c.Proto)
			if v, err = spec.Write(&inner); err != nil {
				return v, err
			}
		}
		return resp.None, errInjected
	}}}
}

// checkHistories compares the histories of all collections that were made since compaction with the
// views.
func (r *replicaRig) checkHistories() {
	r.t.Helper()
	r.m.RLock()
	defer r.m.RUnlock()
	store := r.m.Space().Store
	changes := map[mvcc.Revision][]elementChange{}
	for p := range r.keyLocations() {
		store.View().History(p.ks, []byte(p.key), 0, store.Revision(), false, func(v mvcc.KeyVersion) bool {
			if v.IsTombstone || !v.Type.HasElements() || changes[store.View().CollectionID(v.Item)] != nil {
				return true
			}
			list := []elementChange{}
			store.View().ElementHistory(v.Item, mvcc.Revision{}, store.Revision(), func(e *mvcc.ElementEvent) bool {
				at := mvcc.Element{OrderKey: e.OrderKey, Name: bytes.Clone(e.Name)}
				list = append(list, elementChange{
					elementPosition(v.Type, &e.Element), elementText(&e.Element), e.RevMain, e.RemovedCount, e.TrimmedTail, at,
				})
				return true
			})
			changes[store.View().CollectionID(v.Item)] = list
			return true
		})
	}
	for rev := store.Compacted() + 1; rev <= store.Revision(); rev++ {
		r.checkHistory(rev, changes)
	}
}

// elementChange is one change in the history of a collection.
type elementChange struct {
	position, text string
	main           uint64
	removed        int
	last           bool
	at             mvcc.Element
}

// trims reports whether this change is a trim that removed the element of another change.
func (c *elementChange) trims(o *elementChange) bool {
	order := cmp.Or(cmp.Compare(o.at.OrderKey, c.at.OrderKey), bytes.Compare(o.at.Name, c.at.Name))
	return order == 0 || (order > 0) == c.last
}

func elementPosition(t mvcc.Type, e *mvcc.Element) string {
	if t == mvcc.List || t == mvcc.Stream {
		return fmt.Sprintf("%d %q", e.OrderKey, e.Name)
	}
	return fmt.Sprintf("%q", e.Name)
}

func elementText(e *mvcc.Element) string {
	return fmt.Sprintf("%q !%d @%d-%d", e.Value, e.DeadlineMillis, e.RevMain, e.RevSub)
}

// keyLocation is where a key is.
type keyLocation struct {
	ks  mvcc.KeyspaceID
	key string
}

// keyLocations returns the locations of all keys that any view shows.
func (r *replicaRig) keyLocations() map[keyLocation]bool {
	store, all := r.m.Space().Store, map[keyLocation]bool{}
	for rev := store.Compacted(); rev <= store.Revision(); rev++ {
		view, err := store.At(rev)
		if err != nil {
			r.t.Fatal(err)
		}
		for db := range uint32(worldDatabases) {
			ks := view.Keyspace(db)
			view.Ascend(ks, nil, func(it mvcc.Item) bool { all[keyLocation{ks, string(it.Key)}] = true; return true })
		}
	}
	return all
}

// checkHistory compares the collections of a view with the result of replaying their histories.
func (r *replicaRig) checkHistory(rev uint64, changes map[mvcc.Revision][]elementChange) {
	r.t.Helper()
	view, err := r.m.Space().Store.At(rev)
	if err != nil {
		r.t.Fatal(err)
	}
	for db := range uint32(worldDatabases) {
		view.Ascend(view.Keyspace(db), nil, func(it mvcc.Item) bool {
			if !it.Type.HasElements() || view.CollectionID(it).Main <= r.m.Space().Store.Compacted() {
				return true
			}
			want := map[string]elementChange{}
			for _, c := range changes[view.CollectionID(it)] {
				if c.main > rev {
					break
				}
				switch want[c.position] = c; {
				case c.removed == 1:
					delete(want, c.position)
				case c.removed > 1:
					maps.DeleteFunc(want, func(_ string, o elementChange) bool { return c.trims(&o) })
				}
			}
			c := view.Collection(it)
			c.Ascend(0, func(e *mvcc.Element) bool {
				whole := *e
				if whole.Value, err = c.Load(e); err != nil {
					r.t.Fatal(err)
				}
				if got := elementText(&whole); got != want[elementPosition(it.Type, e)].text {
					r.t.Fatalf("at %d element %q of %q is %s, by its history %s",
						rev, e.Name, it.Key, got, want[elementPosition(it.Type, e)].text)
				}
				return true
			})
			if c.Len() != len(want) {
				r.t.Fatalf("at %d %q has %d elements, by their history %d", rev, it.Key, c.Len(), len(want))
			}
			return true
		})
	}
}
