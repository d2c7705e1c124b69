package sm

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/mvcc"
)

// The parts of a state add up to its content, at any revision that can be read, and are the same on
// a machine that went through a crash.
func TestLawParts(t *testing.T) {
	t.Parallel()
	eachSeed(t, func(t *testing.T, rng *rand.Rand) {
		r := newReplica(t)
		r.apply(batches(anyLog(rng, randomLog(rng, 100), 300), func() int { return 1 + rng.IntN(10) }))
		store := r.m.Space().Store
		rev := store.Compacted() + rng.Uint64N(store.Revision()-store.Compacted()+1)
		bits := uint8(rng.IntN(4))
		want := parts(t, r, rev, bits)
		sum := uint64(0)
		for _, part := range want {
			sum += part
		}
		if whole := r.hashes(rev); !strings.HasSuffix(whole, fmt.Sprintf(" %x", sum)) {
			t.Errorf("parts at %d add up to %x, and the whole is %s", rev, sum, whole)
		}
		if err := r.m.Sync(); err != nil {
			t.Fatal(err)
		}
		r.crash(rng)
		if got := parts(t, r, rev, bits); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("parts at %d after a restart %x, want %x", rev, got, want)
		}
	})
}

func parts(t *testing.T, r *replicaRig, rev uint64, bits uint8) (list []uint64) {
	t.Helper()
	for number := range uint64(1) << bits {
		sum, err := r.m.PartHash(rev, mvcc.KeyPartition{Index: number, CountLog2: bits}, nil)
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, sum)
	}
	return list
}

func TestPartHashGivesUp(t *testing.T) {
	r := newReplica(t)
	stopped := make(chan struct{})
	close(stopped)
	if _, err := r.m.PartHash(1, mvcc.KeyPartition{}, nil); !errors.Is(err, mvcc.ErrFuture) {
		t.Errorf("of a revision to come: %v, want %v", err, mvcc.ErrFuture)
	}
	if err := r.m.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := r.m.PartHash(0, mvcc.KeyPartition{}, stopped); !errors.Is(err, errClosed) {
		t.Errorf("of a machine that is closed: %v, want %v", err, errClosed)
	}
}

// diskReads reports reads of SSTables.
type diskReads struct {
	vfs.FS
	onRead func()
}

type tableReads struct {
	vfs.File
	onRead func()
}

func (fs diskReads) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.Open(name, o...)
	if err != nil || !strings.HasSuffix(name, ".sst") {
		return f, err
	}
	return tableReads{f, fs.onRead}, nil
}

func (r tableReads) ReadAt(b []byte, at int64) (int, error) {
	r.onRead()
	return r.File.ReadAt(b, at)
}

// TestContentReadsWithoutTheLock checks that the content hash, with which a backup begins, blocks
// nobody while it reads the disk.
func TestContentReadsWithoutTheLock(t *testing.T) {
	const patience = 10 * time.Second
	r := newReplica(t)
	long := strings.Repeat("v", 1000)
	r.apply(batches([]request{{now: 5, ops: []op{{args: []string{"SET", "s", long}}}},
		{now: 5, ops: []op{{args: []string{"HSET", "h", "f", long}}}}}, one))
	want := content(t, r, 2)
	if err := errors.Join(r.m.Sync(), r.m.Close()); err != nil {
		t.Fatal(err)
	}
	var looks atomic.Bool
	var reads atomic.Int64
	disk := diskReads{r.fs, func() {
		if !looks.Load() {
			return
		}
		reads.Add(1)
		free, store := make(chan struct{}), r.m.Space().Store
		go func() {
			store.Lock()
			defer store.Unlock()
			close(free)
		}()
		select {
		case <-free:
		case <-time.After(patience):
			t.Error("the disk is read while writes wait for that")
			looks.Store(false)
		}
	}}
	r.m = New(Options{CommandTable: command.NewTable(command.Families()...), StoreOptions: mvcc.Options{
		FS: disk, UseGoHeap: true, BlockCacheBytes: 1, StartupLoadBytesMax: 1,
	}})
	if _, err := r.m.Open("data"); err != nil {
		t.Fatal(err)
	}
	looks.Store(true)
	got := content(t, r, 2)
	looks.Store(false)
	if got != want || reads.Load() == 0 {
		t.Errorf("after %d reads of the disk the content is %x, want %x", reads.Load(), got, want)
	}
}
