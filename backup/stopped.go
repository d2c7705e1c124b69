package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/sm"
)

// replayMax limits the time for replaying the log, which never grows beyond a few hundred
// megabytes.
const replayMax = 30 * time.Minute

// Tool holds the options of all work on directories.
type Tool struct {
	Log *slog.Logger // receives warnings, and the last message before Fatal
	// Fatal is called when Raft's log or the state cannot be used. It should report that and end
	// the process.
	Fatal func(reason string)
	// Progress is called often, with the current step and how much of total is done; total is 0 if
	// it is not known. Only one goroutine calls it at a time, and it must not take long. It may be
	// nil.
	Progress func(step string, done, total int64)
	// AllowsStale lets Take back up a node without a quorum. It marks the file as possibly stale.
	AllowsStale bool
	// ResetClock makes Recover set the group's clock back to this machine's, if it is ahead.
	ResetClock bool
	// TruncateLog makes Recover give up a damaged log from the first damaged record on.
	TruncateLog bool
	// DropDamagedKeys lets TruncateLog delete a key whose value is lost, even if the cache may not
	// evict it.
	DropDamagedKeys bool
	// KeepSource makes Recover keep the source of a replica group, unless ResetClock is set.
	KeepSource bool
	// LeaveUnopened spares Recover the loading of the new group's state. It is only for a server
	// that resumes its group, which records the first snapshot itself.
	LeaveUnopened bool
	// ValuesMemory, unless it is 0, leaves all values on disk, and is the size of their cache.
	// Restore then relies on the file's checksum, and does not read each value to hash the content.
	ValuesMemory int64

	isRecovering bool
}

func (t Tool) reportProgress(step string, done, total int64) {
	if t.Progress != nil {
		t.Progress(step, done, total)
	}
}

// progressCounter reports how many bytes have passed through a reader or a writer.
type progressCounter struct {
	tool                  Tool
	stepName              string
	doneBytes, totalBytes int64
	r                     io.Reader
	w                     io.Writer
}

func (c *progressCounter) Read(b []byte) (int, error) {
	n, err := c.r.Read(b)
	c.doneBytes += int64(n)
	c.tool.reportProgress(c.stepName, c.doneBytes, c.totalBytes)
	return n, err
}

func (c *progressCounter) Write(b []byte) (int, error) {
	n, err := c.w.Write(b)
	c.doneBytes += int64(n)
	c.tool.reportProgress(c.stepName, c.doneBytes, c.totalBytes)
	return n, err
}

// writeAttemptsMax is the number of failed writes after which a tool gives up. The store repeats a
// failed write thousands of times a second, and a user is waiting for the tool.
const writeAttemptsMax = 100

// failOnWriteErrors returns a callback that aborts the tool when the store in dir cannot write. It
// calls undo first, if that is not nil.
func (t Tool) failOnWriteErrors(dir string, undo func(dir string) error) func(error) {
	var times atomic.Int64
	return func(err error) {
		if times.Add(1) != writeAttemptsMax {
			return
		}
		if undo != nil {
			_ = undo(dir) // if files remain, the next run reports them
		}
		reason, _, _ := strings.Cut(err.Error(), "\n")
		t.Fatal(fmt.Sprintf("cannot write to the disk of %s: %s; free space or repair the disk, and run this again", dir, reason))
	}
}

// offlineNode is the node of a directory on which no server runs. It has a state and a log, but no
// clients, and it sends nothing to other members.
type offlineNode struct {
	machine *offlineMachine
	replica *replica.Replica
}

// open opens the state and the log in dir. A state without a log becomes a single-node group.
func (t Tool) open(dir string, skip uint64) (*offlineNode, error) {
	return t.openWith(dir, skip, t.valuesMemory(), nil)
}

// openWith is open with a limit on the memory for values. It calls fill if the state is new.
func (t Tool) openWith(dir string, skip uint64, valueBytes int64, fill func(*mvcc.Store) error) (*offlineNode, error) {
	s := &offlineNode{machine: &offlineMachine{skipIndex: skip}}
	cacheBytes := cmp.Or(t.ValuesMemory, max(cacheBytesMin, valueBytes/2))
	s.machine.Machine = sm.New(sm.Options{
		CommandTable: command.NewTable(command.Families()...),
		StoreOptions: mvcc.Options{
			StartupLoadBytesMax: valueBytes, BlockCacheBytes: cacheBytes, OnError: t.failOnWriteErrors(dir, nil),
			AllowsLostValues: t.TruncateLog && t.isRecovering,
		},
		LoadInitialKeys: fill,
		OnIncarnation:   s.machine.onIncarnation,
		OnPanic: func(name string, reason any, _ []byte) {
			t.Log.Warn("a command in the log failed, as it did when it was first applied", "command", name, "reason", reason)
		},
	})
	if t.TruncateLog && t.isRecovering {
		s.machine.onLostValue = func(index uint64) error { return t.endLogBefore(index, s.machine.Machine, dir) }
	}
	var err error
	s.replica, err = replica.Open(replica.Options{
		RaftDir: filepath.Join(dir, datadir.Raft), MachineDir: filepath.Join(dir, datadir.Data),
		IsOffline: true, Machine: s.machine, Logger: t.Log, OnFatal: t.Fatal,
		TruncateLogAtDamage: t.TruncateLog && t.isRecovering, AllowRemoved: true,
	})
	if err != nil {
		return nil, err
	}
	return s, nil
}

// replay applies the entries that are known to be committed, and returns those after them.
func (n *offlineNode) replay() ([]replica.Entry, error) {
	ctx, cancel := context.WithTimeout(context.Background(), replayMax)
	defer cancel()
	return n.replica.Replay(ctx)
}

// close closes Raft, and then the state.
func (n *offlineNode) close() error { return errors.Join(n.replica.Close(), n.machine.Machine.Close()) }

// beginLog makes the state the base of a log. It commits a first entry and records a snapshot after
// it, so that new members receive the state and not only later entries.
func (n *offlineNode) beginLog() error {
	b := replica.NewBatcher(n.replica, replica.BatcherOptions[struct{}]{
		EncodeHeader: func(dst []byte, h replica.BatchHeader) []byte {
			return sm.SealBatch(dst, sm.BatchHeader(h), nil)
		},
		EncodeIncarnation: func(node, nonce uint64) []byte { return sm.AppendIncarnate(nil, node, nonce) },
		LogTimeMillis:     n.machine.LogTime,
		RandomSeed:        rand.Uint64, // for the nonce of the request for an incarnation
		OnDecided:         func(*replica.Batch[struct{}], error) {},
	})
	defer b.Close()
	n.machine.batcher.Store(b)
	n.machine.deliverIncarnation()
	select {
	case <-b.Ready():
		return n.replica.Snapshot()
	case <-time.After(replayMax):
		return errors.New("the new log did not begin")
	}
}

// contentHash returns the hash of everything visible at a revision.
func (n *offlineNode) contentHash(rev uint64) (uint64, error) {
	sum, err := n.machine.ContentHash(rev, nil)
	if err != nil {
		return 0, fmt.Errorf("revision %d: %w", rev, err)
	}
	return sum, nil
}

// offlineMachine is the state machine as Raft drives it. It stays open when Raft closes, and can
// skip one entry.
type offlineMachine struct {
	*sm.Machine
	skipIndex    uint64
	entrySkipped bool
	isKeyless    bool // the directory has only what a node in memory saves

	// If onLostValue is set, the log ends before the first entry that reads a lost value.
	onLostValue      func(index uint64) error
	abandonedEntries int

	batcher            atomic.Pointer[replica.Batcher[struct{}]]
	grantedIncarnation atomic.Pointer[incarnationGrant]
}

type incarnationGrant struct{ nonce, incarnation uint64 }

// Apply passes entries to the machine, without the requests of the entry to skip. The state after
// that entry is synced at once: a client may have sent its command again, and the next run can skip
// only that later entry.
func (m *offlineMachine) Apply(entries iter.Seq2[uint64, []byte]) error {
	if (m.skipIndex == 0 || m.entrySkipped) && m.onLostValue == nil {
		return m.Machine.Apply(entries)
	}
	for index, data := range entries {
		if index == m.skipIndex {
			m.entrySkipped, data = true, m.EmptyEntry(data)
		}
		if m.abandonedEntries > 0 {
			m.abandonedEntries++
			continue
		}
		if data == nil {
			continue
		}
		err := m.Machine.Apply(func(yield func(uint64, []byte) bool) { yield(index, data) })
		if err != nil && m.onLostValue != nil && mvcc.ReportsLostValue(err.Error()) {
			m.abandonedEntries, err = 1, m.onLostValue(index)
		}
		if err == nil && index == m.skipIndex {
			err = m.Sync()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// LoadKeyless implements replica.Forgetful.
func (m *offlineMachine) LoadKeyless() (savedIndex uint64, err error) {
	savedIndex, err = m.Machine.LoadKeyless()
	m.isKeyless = savedIndex > 0
	return savedIndex, err
}

// SaveKeyless leaves the file to the next server, which would otherwise take the directory of a
// node in memory for that of a store.
func (m *offlineMachine) SaveKeyless() error { return nil }

// Prepare pins the state.
func (m *offlineMachine) Prepare() (replica.SnapshotSource, error) { return m.Machine.Prepare() }

// Close makes the state durable. It does not close the machine: offlineNode.close does.
func (m *offlineMachine) Close() error { return m.Sync() }

func (m *offlineMachine) onIncarnation(_, nonce, incarnation uint64) {
	m.grantedIncarnation.Store(&incarnationGrant{nonce, incarnation})
	m.deliverIncarnation()
}

// deliverIncarnation gives the granted incarnation to the batcher as soon as both exist.
func (m *offlineMachine) deliverIncarnation() {
	if b, g := m.batcher.Load(), m.grantedIncarnation.Load(); b != nil && g != nil {
		b.Incarnated(g.nonce, g.incarnation)
	}
}
