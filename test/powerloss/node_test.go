package powerloss

import (
	"errors"
	"iter"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/replica/disk"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/memdisk"
)

const testTimeout = 30 * time.Second

// disks hold what survives a power loss.
type disks struct {
	raft  *memdisk.Disk
	store *pebblevfs.MemFS
}

func newDisks() *disks {
	return &disks{raft: memdisk.New(), store: pebblevfs.NewCrashableMem()}
}

// node is a server between two power losses: its write path without listeners.
type node struct {
	*sm.Machine
	moment  *moment
	replica *replica.Replica
	batcher *replica.Batcher[*sm.LocalBatch]
	ready   chan struct{} // closed when replica and batcher are set
	journal *journal
	start   time.Time
	unsent  chan func() // replies whose writes may not be on the log's disk yet
	senders sync.WaitGroup
}

// deferredSyncer is a background syncer, as in a server, that syncs the log only when a caller
// waits for it.
type deferredSyncer struct {
	file  disk.File
	begun *atomic.Int64 // number of syncs
}

func (s *deferredSyncer) Begin(file any) error {
	s.begun.Add(1)
	s.file = file.(disk.File)
	return nil
}

func (s *deferredSyncer) Over() bool { return false }

// BeginWrite is never called: files of this disk are written through its cache.
func (s *deferredSyncer) BeginWrite(any, []byte, int64) error { return errors.ErrUnsupported }

func (s *deferredSyncer) Ended(wait bool) (bool, error) {
	if !wait {
		return false, nil
	}
	return true, s.file.Sync()
}

// send sends replies when their writes are on the log's disk.
func (n *node) send() {
	for reply := range n.unsent {
		_ = n.replica.AwaitSync() // replies of a dead node do not count
		n.batcher.Synced()
		reply()
	}
}

// flushes is called before the store is written. It waits until the log is on disk.
func (n *node) flushes() {
	select {
	case <-n.ready:
		_ = n.replica.AwaitSync()
	default:
	}
}

// journal has every applied entry, by index. An entry that is applied again must be the same.
// Entries that the log has lost, or replaced by one of Raft's own, are removed: a dead node had
// applied them before their sync ended.
type journal struct {
	entries         map[uint64][]byte
	last            uint64
	backgroundSyncs atomic.Int64 // records of the log that were synced in the background
	at              uint64       // the current run of the node has applied everything up to this index
}

func (j *journal) note(index uint64, data []byte) {
	for i := j.at + 1; i < index; i++ {
		delete(j.entries, i)
	}
	for ; j.last > index; j.last-- {
		delete(j.entries, j.last)
	}
	j.entries[index] = append([]byte(nil), data...)
	j.last, j.at = index, index
}

func storeOptions(fs pebblevfs.FS) mvcc.Options {
	return mvcc.Options{FS: fs, MemTableBytes: 256 << 10, BlockCacheBytes: 1 << 20, UseGoHeap: true, KeyHashSeed: 1}
}

func open(t *testing.T, m *moment, j *journal) *node {
	t.Helper()
	n := &node{moment: m, ready: make(chan struct{}), journal: j, start: time.Now(), unsent: make(chan func(), 1000)}
	store := storeOptions(m.store())
	store.AwaitLogDurable = n.flushes
	n.Machine = sm.New(sm.Options{
		CommandTable: command.NewTable(command.Families()...),
		StoreOptions: store,
		FindLocalBatch: func(id, incarnation, number uint64) *sm.LocalBatch {
			if b := n.ownBatcher(id); b != nil {
				local, _ := b.InFlight(incarnation, number)
				return local
			}
			return nil
		},
		OnBatchApplied: func(id, _, number uint64) {
			if b := n.ownBatcher(id); b != nil {
				b.Applied(number)
			}
		},
		OnIncarnation: func(id, nonce, incarnation uint64) {
			if b := n.ownBatcher(id); b != nil {
				b.Incarnated(nonce, incarnation)
			}
		},
	})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := l.Addr().String()
	l.Close()
	rep, err := replica.Open(replica.Options{
		RaftDir: "/raft", MachineDir: "/data", AdvertisedAddress: address, FS: m.raft(), Machine: n,
		TickInterval: time.Millisecond, HeartbeatTicks: 5, ElectionTicks: 50, CompactAfterBytes: 1 << 20, RetainedLogBytesMax: 256 << 10,
	})
	if err != nil {
		t.Fatalf("the node does not start after the power loss: %v", err)
	}
	n.replica = rep
	n.batcher = replica.NewBatcher(rep, replica.BatcherOptions[*sm.LocalBatch]{
		EncodeHeader: func(dst []byte, h replica.BatchHeader) []byte {
			return sm.SealBatch(dst, sm.BatchHeader(h), nil)
		},
		EncodeIncarnation: func(id, nonce uint64) []byte { return sm.AppendIncarnate(nil, id, nonce) },
		LogTimeMillis:     func() int64 { return 1_000_000 + time.Since(n.start).Milliseconds() },
		RandomSeed:        rand.Uint64,
		NewLocal:          func() *sm.LocalBatch { return &sm.LocalBatch{} },
		OnDecided:         n.onDecided,
	})
	n.senders.Go(n.send)
	close(n.ready)
	select {
	case <-n.batcher.Ready():
	case <-time.After(testTimeout):
		t.Fatal("no leader")
	}
	n.replica.ReadIndex(func(error) {}) // after this read the node knows that it is a single node
	if err := n.replica.SetBackgroundSyncer(&deferredSyncer{begun: &j.backgroundSyncs}, 1); err != nil {
		t.Fatal(err)
	}
	return n
}

// ownBatcher returns the batcher if the batch is this node's and there is one yet.
func (n *node) ownBatcher(id uint64) *replica.Batcher[*sm.LocalBatch] {
	select {
	case <-n.ready:
		if id == n.replica.ID() {
			return n.batcher
		}
	default:
	}
	return nil
}

// Open records the beginning of a run in the journal.
func (n *node) Open(dir string) (uint64, error) {
	applied, err := n.Machine.Open(dir)
	n.journal.at = applied
	return applied, err
}

// Apply adds the entries to the journal.
func (n *node) Apply(entries iter.Seq2[uint64, []byte]) error {
	for index, data := range entries {
		n.journal.note(index, data)
	}
	return n.Machine.Apply(entries)
}

// Prepare adapts the machine's method to replica.Machine.
func (n *node) Prepare() (replica.SnapshotSource, error) { return n.Machine.Prepare() }

// FlushAsync is called at the beginning of a snapshot, which the replica records in the log
// afterwards.
func (n *node) FlushAsync() (<-chan struct{}, error) {
	n.moment.flush()
	return n.Machine.FlushAsync()
}

var errGone = errors.New("powerloss: the node has gone")

// do proposes a command and waits for its reply.
func (n *node) do(args ...string) (string, error) {
	b := make([][]byte, len(args))
	for i, a := range args {
		b[i] = []byte(a)
	}
	w := &waiter{make(chan string, 1)}
	batch := n.batcher.OpenFor(sm.RequestSize(b))
	batch.EncodedRequests = sm.AppendCommand(batch.EncodedRequests, 0, b)
	batch.RequestCount++
	batch.LocalState.Ops = append(batch.LocalState.Ops, sm.LocalOp{Kind: sm.OpRequest, ReplyReceiver: w, Proto: resp.RESP2})
	n.batcher.Done()
	reply := <-w.reply
	if reply == "" {
		return "", errGone
	}
	return reply, nil
}

type waiter struct{ reply chan string }

func (n *node) onDecided(b *replica.Batch[*sm.LocalBatch], err error) {
	from := 0
	for _, op := range b.LocalState.Ops {
		reply := ""
		if err == nil {
			reply = string(b.LocalState.EncodedReplies[from:op.ReplyEndOffset])
			from = op.ReplyEndOffset
		}
		w := op.ReplyReceiver.(*waiter)
		if err != nil { // perhaps long after the node has ended
			w.reply <- reply
			continue
		}
		n.unsent <- func() { w.reply <- reply }
	}
}

// end stops the dead node's goroutines.
func (n *node) end() {
	n.batcher.Close()
	n.replica.Close()
	close(n.unsent)
	n.senders.Wait()
}
