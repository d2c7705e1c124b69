package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"math/rand/v2"
	"net"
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

// replayMax limits the time for replaying the log, which never grows beyond a few hundred megabytes.
const replayMax = 30 * time.Minute

// Tool holds the options of all work on directories.
type Tool struct {
	Log *slog.Logger // warnings, and the last words before Fatal
	// Fatal is called when Raft's log or the state cannot be used. It should report that and end the process.
	Fatal func(reason string)
	// Progress is called often, with the current step and how much of total is done; total is 0 if it is not known. Only one goroutine calls it at a
	// time, and it must not take long. It may be nil.
	Progress func(step string, done, total int64)
}

func (t Tool) tell(step string, done, total int64) {
	if t.Progress != nil {
		t.Progress(step, done, total)
	}
}

// counted reports how many bytes have passed a reader or a writer.
type counted struct {
	t           Tool
	step        string
	done, total int64
	r           io.Reader
	w           io.Writer
}

func (c *counted) Read(b []byte) (int, error) {
	n, err := c.r.Read(b)
	c.done += int64(n)
	c.t.tell(c.step, c.done, c.total)
	return n, err
}

func (c *counted) Write(b []byte) (int, error) {
	n, err := c.w.Write(b)
	c.done += int64(n)
	c.t.tell(c.step, c.done, c.total)
	return n, err
}

// writeTriesMax is the number of failed writes after which a tool gives up. The store repeats a failed write thousands of times a second, and a user
// is waiting for the tool.
const writeTriesMax = 100

// impatient ends the tool when the store in dir cannot write. It calls undo first, if there is one.
func (t Tool) impatient(dir string, undo func(dir string) error) func(error) {
	var times atomic.Int64
	return func(err error) {
		if times.Add(1) != writeTriesMax {
			return
		}
		if undo != nil {
			_ = undo(dir) // if files are left, the next try reports them
		}
		reason, _, _ := strings.Cut(err.Error(), "\n")
		t.Fatal(fmt.Sprintf("the disk of %s does not take the data: %s; make room there, or mend it, and run this again", dir, reason))
	}
}

// stopped is the node of a directory on which no server runs. It has a state and a log, but no clients, and it sends nothing to other members.
type stopped struct {
	core    *core
	replica *replica.Replica
}

// open opens the state and the log in dir. A state without a log becomes a cluster of one.
func (t Tool) open(dir string, skip uint64) (*stopped, error) {
	s, room := &stopped{core: &core{skip: skip}}, valuesMemory()
	s.core.Machine = sm.New(sm.Options{
		Table:      command.NewTable(command.Families()...),
		Store:      mvcc.Options{MaxMemory: room, CacheBytes: max(cacheLeast, room/2), Trouble: t.impatient(dir, nil)},
		Incarnated: s.core.incarnated,
		Panicked: func(name string, reason any, _ []byte) {
			t.Log.Warn("a command in the log failed, as it did when it was first applied", "command", name, "reason", reason)
		},
	})
	address, err := freeAddress()
	if err != nil {
		return nil, err
	}
	s.replica, err = replica.Open(replica.Options{
		Dir: filepath.Join(dir, datadir.Raft), MachineDir: filepath.Join(dir, datadir.Data),
		Address: address, Machine: s.core, Logger: t.Log, OnFatal: t.Fatal,
	})
	if err != nil {
		return nil, err
	}
	return s, nil
}

// freeAddress returns an address that no other member knows.
func freeAddress() (string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	return l.Addr().String(), l.Close()
}

// replay applies the entries known to be committed, and returns those behind them.
func (s *stopped) replay() ([]replica.Entry, error) {
	ctx, cancel := context.WithTimeout(context.Background(), replayMax)
	defer cancel()
	return s.replica.Replay(ctx)
}

// end closes Raft, and then the state.
func (s *stopped) end() error { return errors.Join(s.replica.Close(), s.core.Machine.Close()) }

// begin makes the state the base of a log: it commits a first entry and notes a snapshot behind it, so that new members receive the state and not
// only later entries.
func (s *stopped) begin() error {
	b := replica.NewBatcher(s.replica, replica.BatcherOptions[struct{}]{
		Seal:      func(dst []byte, h replica.Header, body []byte) []byte { return sm.SealBatch(dst, sm.Header(h), body) },
		Incarnate: func(node, nonce uint64) []byte { return sm.AppendIncarnate(nil, node, nonce) },
		Now:       s.core.LogTime,
		Seed:      rand.Uint64, // for the nonce of the request for an incarnation
		Decided:   func(*replica.Batch[struct{}], error) {},
	})
	defer b.Close()
	s.core.batcher.Store(b)
	s.core.pass()
	select {
	case <-b.Ready():
		return s.replica.Snapshot()
	case <-time.After(replayMax):
		return errors.New("the new log did not begin")
	}
}

// content returns the hash of everything visible at a revision.
func (s *stopped) content(rev uint64) (uint64, error) {
	sum, err := s.core.Content(rev, nil)
	if err != nil {
		return 0, fmt.Errorf("revision %d: %w", rev, err)
	}
	return sum, nil
}

// core is the state machine as Raft drives it. It stays open when Raft closes, and can leave out one entry.
type core struct {
	*sm.Machine
	skip    uint64
	skipped bool

	batcher atomic.Pointer[replica.Batcher[struct{}]]
	granted atomic.Pointer[grant]
}

type grant struct{ nonce, incarnation uint64 }

// Apply passes entries to the machine, without the requests of the one to skip. The state behind that one is made durable at once: a client
// may have sent its command again, and the next run can leave out only that later entry.
func (c *core) Apply(entries iter.Seq2[uint64, []byte]) error {
	if c.skip == 0 || c.skipped {
		return c.Machine.Apply(entries)
	}
	for index, data := range entries {
		if index == c.skip {
			c.skipped, data = true, c.Emptied(data)
		}
		if data == nil {
			continue
		}
		err := c.Machine.Apply(func(yield func(uint64, []byte) bool) { yield(index, data) })
		if err == nil && index == c.skip {
			err = c.Sync()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Prepare pins the state.
func (c *core) Prepare() (replica.SnapshotSource, error) { return c.Machine.Prepare() }

// Recover installs a snapshot that had arrived when the node stopped.
func (c *core) Recover(r io.Reader, stop <-chan struct{}) error { return c.Machine.Recover(r, stop) }

// Close makes the state durable. It does not close the machine: stopped.end does.
func (c *core) Close() error { return c.Sync() }

func (c *core) incarnated(_, nonce, incarnation uint64) {
	c.granted.Store(&grant{nonce, incarnation})
	c.pass()
}

// pass gives the granted incarnation to the batcher as soon as both exist.
func (c *core) pass() {
	if b, g := c.batcher.Load(), c.granted.Load(); b != nil && g != nil {
		b.Incarnated(g.nonce, g.incarnation)
	}
}
