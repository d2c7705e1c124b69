package sm

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/mvcc"
)

// A state restored at any readable revision equals the original at that revision, and continues
// like a machine whose log ended there.
func TestLawRestore(t *testing.T) {
	t.Parallel()
	eachSeed(t, func(t *testing.T, rng *rand.Rand) {
		log := anyLog(rng, randomLog(rng, 100), 300)
		from := newReplica(t)
		from.apply(batches(log, func() int { return 1 + rng.IntN(10) }))
		store := from.m.Space().Store
		if rng.IntN(2) == 0 {
			compacted := store.Compacted() + rng.Uint64N(store.Revision()-store.Compacted()+1)
			q := func(args ...string) request { return request{now: 1, ops: []op{{args: args}}} }
			tail := []request{q("COMPACT", fmt.Sprint(compacted)), q(command.CompactStep, fmt.Sprint(rng.IntN(400)))}
			from.continueLog(tail)
		}
		rev := store.Compacted() + rng.Uint64N(store.Revision()-store.Compacted()+1)
		bump := rng.Uint64N(2) * 1e9
		to := restored(t, from, rev, bump)
		if got, want := content(t, to, rev+bump), content(t, from, rev); got != want {
			t.Fatalf("content at %d of %d..%d is %x, want %x", rev, store.Compacted(), store.Revision(), got, want)
		}
		if _, err := to.m.ContentHash(rev, nil); bump > 0 && !errors.Is(err, mvcc.ErrCompacted) {
			t.Errorf("content at %d, which was passed over by %d: %v", rev, bump, err)
		}
		if s := to.m.Space().Store; s.Revision() != rev+bump || s.Applied() != 0 || len(to.m.Members()) != 0 ||
			len(to.m.state.lastBatchByNode) != 0 {
			t.Errorf("restored: revision %d, applied %d, members %v, receipts %v",
				s.Revision(), s.Applied(), to.m.Members(), to.m.state.lastBatchByNode)
		}
		more := batches(anyLog(rng, randomLog(rng, 50), 100), one)
		again := restored(t, from, rev, bump)
		to.apply(more)
		again.apply(more)
		if got, want := to.summary(), again.summary(); got != want {
			t.Errorf("two restored machines go on to %s and %s", got, want)
		}
		applied := to.m.Space().Store.Applied()
		if err := to.m.Sync(); err != nil {
			t.Fatal(err)
		}
		want := to.summary()
		if got := to.crash(rng); got != applied || to.summary() != want {
			t.Errorf("after a restart %d entries and %s, want %d and %s", got, to.summary(), applied, want)
		}
	})
}

// continueLog applies requests as a later incarnation.
func (r *replicaRig) continueLog(log []request) {
	r.t.Helper()
	index := r.m.Space().Store.Applied()
	r.apply([]entry{{index + 1, AppendIncarnate(nil, testNode, 2)}})
	for i, q := range log {
		h := BatchHeader{Node: testNode, Incarnation: 2, Number: uint64(i + 1), Now: q.now, Count: 1}
		r.apply([]entry{{index + 2 + uint64(i), SealBatch(nil, h, q.append(nil))}})
	}
}

func content(t *testing.T, r *replicaRig, rev uint64) uint64 {
	t.Helper()
	sum, err := r.m.ContentHash(rev, nil)
	if err != nil {
		t.Fatal(err)
	}
	return sum
}

func restored(t *testing.T, from *replicaRig, rev, bump uint64) *replicaRig {
	t.Helper()
	src, err := from.m.Prepare()
	if err != nil {
		t.Fatal(err)
	}
	var stream strings.Builder
	if err := errors.Join(src.WriteAt(rev, &stream, nil), src.Close()); err != nil {
		t.Fatal(err)
	}
	to := &replicaRig{t: t, fs: vfs.NewCrashableMem(), locals: map[uint64]*LocalBatch{}}
	if err := Restore("data", mvcc.Options{FS: to.fs}, strings.NewReader(stream.String()), bump, nil); err != nil {
		t.Fatal(err)
	}
	if err := Restore("data", mvcc.Options{FS: to.fs}, strings.NewReader(stream.String()), bump, nil); err == nil {
		t.Error("a state was restored over another")
	}
	to.open()
	t.Cleanup(func() { to.m.Close() })
	return to
}

// TestRestoreWithoutALease: a backup as of a revision has keys whose lease was revoked since. They
// are gone, and stay so.
func TestRestoreWithoutALease(t *testing.T) {
	from := newReplica(t)
	from.apply(batches(requestsOf([]string{"LEASE GRANT 100000 ID 7", "SET k v LEASE 7", "HSET h f v", "LEASE ATTACH 7 h", "SET other v",
		"LEASE REVOKE 7"}), one))
	r := restored(t, from, 4, 0)
	expect := func(want string, args ...string) {
		t.Helper()
		if got := r.ask(0, 0, args...); got != want {
			t.Errorf("%s: %q, want %q", strings.Join(args, " "), got, want)
		}
	}
	expect(":1\r\n", "DBSIZE")
	expect("_\r\n", "GET", "k")
	var log []request
	for _, due := range r.m.Space().Due(1, 100) { // as the leader does
		args := []string{command.ExpireKeys}
		for _, key := range due.Keys {
			args = append(args, string(key))
		}
		log = append(log, request{now: 1, ops: []op{{args: args}}})
	}
	r.apply(batches(append(log, requestsOf([]string{"LEASE GRANT 100000 ID 7"})...), one))
	expect("_\r\n", "GET", "k")
	expect(":1\r\n", "DBSIZE")
	if due := r.m.Space().Due(1, 100); len(due) > 0 {
		t.Errorf("%d keys are still due", len(due[0].Keys))
	}
}

func TestRebase(t *testing.T) {
	r := newReplica(t)
	r.apply(batches([]request{{now: 5, ops: []op{{args: []string{"SET", "a", "1"}}}}}, one))
	want := r.summary()
	if err := r.m.Close(); err != nil {
		t.Fatal(err)
	}
	if err := Rebase("data", mvcc.Options{FS: r.fs}, math.MaxInt64); !errors.Is(err, mvcc.ErrRevisionMax) {
		t.Errorf("revisions beyond the last: %v", err)
	}
	if err := Rebase("data", mvcc.Options{FS: r.fs}, 0); err != nil {
		t.Fatal(err)
	}
	if applied := r.open(); applied != 0 || r.summary() != want {
		t.Errorf("refounded: applied %d, %s, want 0 and %s", applied, r.summary(), want)
	}
	if err := Rebase("nothing", mvcc.Options{FS: r.fs}, 0); !errors.Is(err, ErrDamaged) {
		t.Errorf("an empty directory: %v", err)
	}
}

func TestWriteAtLimits(t *testing.T) {
	r := newReplica(t)
	log := []request{{now: 5, ops: []op{{args: []string{"SET", "a", "1"}}}}, {now: 5, ops: []op{{args: []string{"SET", "a", "2"}}}}}
	r.apply(batches(log, one))
	r.continueLog([]request{{now: 5, ops: []op{{args: []string{"COMPACT", "2"}}}}})
	src, err := r.m.Prepare()
	if err != nil {
		t.Fatal(err)
	}
	defer src.Close()
	for rev, want := range map[uint64]error{1: mvcc.ErrCompacted, 3: mvcc.ErrFuture} {
		if err := src.WriteAt(rev, &strings.Builder{}, nil); !errors.Is(err, want) {
			t.Errorf("at %d: %v, want %v", rev, err, want)
		}
	}
	if facts, err := src.Info(); err != nil || facts.Revision != 2 || facts.CompactedRev != 2 {
		t.Errorf("facts %+v, %v", facts, err)
	}
}
