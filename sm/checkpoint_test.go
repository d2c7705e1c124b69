package sm

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/mvcc"
)

// memoryBackup is a continuous backup in memory.
type memoryBackup struct {
	t          testing.TB
	base       []byte
	increments [][]byte
	revisions  []uint64 // of the base, and after each increment
	compacted  []uint64 // the compacted revisions at those points
	digests    mvcc.RowDigests
}

func (b *memoryBackup) add(from *replicaRig) {
	c, err := from.m.Checkpoint()
	if err != nil {
		b.t.Fatal(err)
	}
	var out bytes.Buffer
	if b.base == nil {
		err = c.WriteBase(&out)
		b.base = out.Bytes()
	} else {
		b.digests, err = c.WriteIncrement(&out, b.newest(), b.digests)
		b.increments = append(b.increments, out.Bytes())
	}
	if err := errors.Join(err, c.Close()); err != nil {
		b.t.Fatal(err)
	}
	b.revisions, b.compacted = append(b.revisions, c.Revision), append(b.compacted, c.CompactedRev)
}

func (b *memoryBackup) newest() uint64 { return b.revisions[len(b.revisions)-1] }

// restore compacts after every roundBytes of changes.
func (b *memoryBackup) restore(upTo uint64, roundBytes int64) *replicaRig {
	r := &replicaRig{t: b.t, fs: vfs.NewCrashableMem(), locals: map[uint64]*LocalBatch{}}
	o := mvcc.Options{FS: r.fs, RestoreRoundBytes: roundBytes}
	last, _ := slices.BinarySearch(b.revisions, min(upTo, b.newest()))
	err := RestoreWithIncrements("data", o, bytes.NewReader(b.base), 0, b.compacted[last], func(apply ApplyIncrement) error {
		for i, increment := range b.increments {
			if upTo <= b.revisions[i+1] {
				return apply(bytes.NewReader(increment), upTo)
			}
			if err := apply(bytes.NewReader(increment), mvcc.WholeIncrement); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		b.t.Fatal(err)
	}
	r.open()
	b.t.Cleanup(func() { r.m.Close() })
	return r
}

// A restore to any revision shows what the original showed then. The increments come from two
// members with different chunks, both compact as far as the backup allows, and so does the restore.
func TestLawIncrements(t *testing.T) {
	t.Parallel()
	someTypedSeeds(t, 1, func(t *testing.T, rng *rand.Rand, log []request) {
		first, second := newScratchRig(newOffloadingReplica(t, rng)), newOffloadingReplica(t, rng)
		b, was, applied := &memoryBackup{t: t}, seen{}, 0
		log = withScripts(rng, log)
		for i, q := range log {
			first.now, first.seed = q.now, uint64(i)
			if rng.IntN(4) == 0 {
				first.runInBackground(q.append(nil), false)
			} else {
				first.propose(q.append(nil), nil)
			}
			if rng.IntN(4) == 0 {
				first.do([]string{"SET long " + strings.Repeat("v", 5000), fmt.Sprint("SETRANGE long ", rng.IntN(6000), " ", i),
					fmt.Sprint("APPEND long ", i), "PEXPIRE long 1000000000"}[rng.IntN(4)])
			}
			if b.base != nil && i%(len(log)/5) == 0 {
				was.look(first.replicaRig)
			}
			if i < 10 || rng.IntN(12) > 0 && i < len(log)-1 {
				continue
			}
			second.apply(first.log[applied:])
			applied = len(first.log)
			if rng.IntN(3) == 0 {
				first.replicaRig.expectSame(second)
				b.digests = nil // as after a failover
			}
			b.add([]*replicaRig{first.replicaRig, second}[rng.IntN(2)])
			first.do(fmt.Sprint("COMPACT ", b.newest()-rng.Uint64N(2)), fmt.Sprint(command.CompactStep, " ", 1+rng.IntN(1000)))
		}
		for revision, want := range was {
			r := b.restore(revision, 1+rng.Int64N(200_000))
			if store := r.m.Space().Store; store.Revision() != revision {
				t.Fatalf("restored revision %d, want %d", store.Revision(), revision)
			}
			seen{revision: want}.check(t, r)
		}
		if got, want := b.restore(mvcc.WholeIncrement, 50_000).summary(), second.summary(); got != want || len(was) < 3 {
			t.Errorf("the whole backup has %s, want %s; %d revisions were compared", got, want, len(was))
		}
	})
}

func (r *replicaRig) expectSame(other *replicaRig) {
	if r.summary() != other.summary() {
		r.t.Fatalf("members differ: %s and %s", r.summary(), other.summary())
	}
}

// A restore into the middle of an increment has the functions from before it and the leases from
// both ends. A whole increment has the deletions too.
func TestIncrementsOfRowsWithoutRevisions(t *testing.T) {
	for _, failover := range []bool{false, true} {
		r := newScratchRig(newReplica(t), "LEASE GRANT 1000 ID 1", "SET a 1 LEASE 1")
		r.propose(AppendCommand(nil, 0, [][]byte{[]byte("FUNCTION"), []byte("LOAD"), []byte(libraryOf("lib", ""))}), nil)
		b := &memoryBackup{t: t}
		b.add(r.replicaRig)
		r.do("SET c 1")
		b.add(r.replicaRig)
		r.do("LEASE GRANT 1000 ID 2", "SET b 1 LEASE 2")
		middle := r.m.Space().Store.Revision()
		r.do("FUNCTION FLUSH", "LEASE REVOKE 1")
		if failover {
			b.digests = nil
		}
		b.add(r.replicaRig)
		for upTo, want := range map[uint64]string{
			middle: "3 keys, 2 leases, 1 functions", mvcc.WholeIncrement: "2 keys, 1 leases, 0 functions",
		} {
			m := b.restore(upTo, 0).m
			m.RLock()
			view := m.Space().Store.View()
			got := fmt.Sprintf("%d keys, %d leases, %d functions", view.Len(view.Keyspace(0)), m.Space().Leases.Len(), m.Functions())
			m.RUnlock()
			if got != want {
				t.Errorf("up to revision %d, failover %v: %s, want %s", upTo, failover, got, want)
			}
		}
	}
}

// FuzzIncrement checks that no input makes a restore panic.
func FuzzIncrement(f *testing.F) {
	r, b := newScratchRig(newReplica(f), "SET a 1"), &memoryBackup{t: f}
	b.add(r.replicaRig)
	r.do("RPUSH l a b", "SET long "+strings.Repeat("v", 5000), "APPEND long w", "DEL a")
	b.add(r.replicaRig)
	f.Add(b.increments[0], uint64(3))
	f.Fuzz(func(t *testing.T, increment []byte, upTo uint64) {
		_ = RestoreWithIncrements("data", mvcc.Options{FS: vfs.NewMem()}, bytes.NewReader(b.base), 0, 0, func(apply ApplyIncrement) error {
			return apply(bytes.NewReader(increment), upTo)
		})
	})
}
