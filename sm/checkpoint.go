package sm

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
)

// This file has the state machine's part in continuous backup: see docs/design/backup.md.

// Checkpoint is a pinned state with its description. The state at an applied index is the same on
// every member, and so is the description.
type Checkpoint struct {
	*SnapshotSource
	mvcc.SnapshotInfo
	LogTimeMillis int64       // milliseconds since 1970
	SlotTable     *slot.Table // nil for a standalone group
}

// Checkpoint pins the state like Prepare. The result must be closed.
func (m *Machine) Checkpoint() (*Checkpoint, error) {
	source, err := m.Prepare()
	if err != nil {
		return nil, err
	}
	c := &Checkpoint{SnapshotSource: source}
	if err := c.describe(); err != nil {
		return nil, errors.Join(err, source.Close())
	}
	return c, nil
}

func (c *Checkpoint) describe() (err error) {
	if c.SnapshotInfo, err = c.snapshot.Info(); err != nil {
		return err
	}
	row, err := c.snapshot.Meta(stateName)
	if err != nil {
		return err
	}
	state, err := decodeState(row)
	if err != nil {
		return err
	}
	c.LogTimeMillis = state.logTimeMillis
	if row, err = c.snapshot.Meta(slotsName); err == nil {
		c.SlotTable, err = decodeSlots(row)
	}
	return err
}

// DropBase says that WriteBase will not be called: see mvcc.Snapshot.DropBase.
func (c *Checkpoint) DropBase() { c.snapshot.DropBase() }

// HasBase reports whether WriteBase can be called.
func (c *Checkpoint) HasBase() bool { return c.snapshot.HasBase() }

// WriteBase writes the whole state, for RestoreWithIncrements.
func (c *Checkpoint) WriteBase(w io.Writer) error { return c.WriteAt(c.Revision, w, nil) }

// WriteIncrement writes the changes since an earlier checkpoint: see mvcc.Snapshot.WriteIncrement.
func (c *Checkpoint) WriteIncrement(w io.Writer, from uint64, before mvcc.RowDigests) (after mvcc.RowDigests, err error) {
	err = c.machine.Guard("a backup", func() (err error) {
		after, err = c.snapshot.WriteIncrement(w, from, before)
		return err
	})
	return after, err
}

// LastRevisionOfSecond is the last revision that was made up to the end of a second of log time.
type LastRevisionOfSecond struct {
	Second   int64  `json:"second"`
	Revision uint64 `json:"revision"`
}

// SecondEnds returns when the revisions after from were made, in ascending order. Revisions whose
// origin is not known count as made at the checkpoint's time, so never earlier than they were. It
// takes the store's read lock once for each second.
func (c *Checkpoint) SecondEnds(from uint64) (list []LastRevisionOfSecond) {
	space, last := c.pinnedStore.space, c.LogTimeMillis/1000
	for from < c.Revision {
		space.Store.RLock()
		end := LastRevisionOfSecond{Second: space.Origin(from + 1).UnixSecond}
		end.Revision = min(space.RevisionAt(end.Second), c.Revision)
		space.Store.RUnlock()
		if end.Second == 0 || end.Revision <= from {
			end = LastRevisionOfSecond{last, c.Revision}
		}
		list, from = append(list, end), end.Revision
	}
	return list
}

// SecondOf returns the second of log time in which a revision was made, or 0 if it is not known.
func (c *Checkpoint) SecondOf(revision uint64) int64 { return c.originOf(revision).UnixSecond }

func (c *Checkpoint) originOf(revision uint64) keyspace.Origin {
	c.pinnedStore.store.RLock()
	defer c.pinnedStore.store.RUnlock()
	return c.pinnedStore.space.Origin(revision)
}

// Flush is the flush of some databases in one revision, or a swap of two. Backups store it.
type Flush struct {
	Revision  uint64   `json:"revision"`
	Second    int64    `json:"second"` // of log time
	IsSwap    bool     `json:"swap,omitzero"`
	Databases []uint32 `json:"databases"`       // ascending
	Client    []byte   `json:"client,omitzero"` // see keyspace.Origin; it need not be UTF-8
}

// Flushes returns the flushes and swaps after from, which must not be below CompactedRev.
func (c *Checkpoint) Flushes(from uint64) (list []Flush, err error) {
	if !c.hasRebound(from) {
		return nil, nil
	}
	var rebindings []mvcc.Rebinding
	err = c.machine.Guard("a backup", func() (err error) {
		rebindings, err = c.snapshot.Rebindings(from)
		return err
	})
	for _, r := range rebindings {
		if n := len(list); n == 0 || list[n-1].Revision != r.MainRev || list[n-1].IsSwap || r.IsSwap {
			origin := c.originOf(r.MainRev)
			second := cmp.Or(origin.UnixSecond, c.LogTimeMillis/1000)
			list = append(list, Flush{Revision: r.MainRev, Second: second, IsSwap: r.IsSwap, Client: []byte(origin.ClientName)})
		}
		f := &list[len(list)-1]
		f.addDatabase(r.Database)
		if r.IsSwap {
			f.addDatabase(r.OtherDatabase)
		}
	}
	return list, err
}

func (f *Flush) addDatabase(db uint32) {
	if i, found := slices.BinarySearch(f.Databases, db); !found {
		f.Databases = slices.Insert(f.Databases, i, db)
	}
}

// hasRebound reports whether a database was flushed or swapped after a revision, perhaps even after
// the checkpoint.
func (c *Checkpoint) hasRebound(after uint64) bool {
	c.pinnedStore.store.RLock()
	defer c.pinnedStore.store.RUnlock()
	view := c.pinnedStore.store.View()
	return slices.ContainsFunc(view.Databases(), func(db mvcc.DatabaseBinding) bool { return view.Rebound(db.Database, after) > 0 })
}

// KeyCount returns about how many keys the checkpoint has. It counts the current ones, so it
// returns false if a database has been flushed since.
func (c *Checkpoint) KeyCount() (count int64, ok bool) {
	c.pinnedStore.store.RLock()
	defer c.pinnedStore.store.RUnlock()
	view := c.pinnedStore.store.View()
	for _, db := range view.Databases() {
		if view.Rebound(db.Database, c.Revision) > 0 {
			return 0, false
		}
		count += int64(view.Len(db.Keyspace))
	}
	return count, true
}

// announceCompaction calls Options.BeforeCompaction if the open batch has compacted.
func (m *Machine) announceCompaction() {
	if compacted := m.currentStore.Load().store.Compacted(); compacted != m.committedCompactedRev {
		m.committedCompactedRev = compacted
		if m.o.BeforeCompaction != nil {
			m.o.BeforeCompaction(compacted)
		}
	}
}

// ApplyIncrement applies what Checkpoint.WriteIncrement wrote: see mvcc.IncrementRestorer.Apply.
type ApplyIncrement func(r io.Reader, upTo uint64) error

// RestoreWithIncrements is Restore for a base that increments follow. It calls increments once,
// after it has read the base. compacted is the compacted revision of the last increment's
// checkpoint.
func RestoreWithIncrements(dir string, o mvcc.Options, base io.Reader, bump, compacted uint64, increments func(
	ApplyIncrement,
) error) error {
	return restore(dir, o, base, bump, nil, func(store mvcc.Options) error {
		store.RestoreRoundBytes = o.RestoreRoundBytes
		restorer := mvcc.NewRestorer(store, compacted)
		err := increments(func(r io.Reader, upTo uint64) error { return restorer.Apply(r, upTo, describesRevisions) })
		return errors.Join(err, restorer.Close())
	})
}

// describesRevisions reports whether a meta row must be at least as new as the newest revision.
// Other rows, such as users and functions, must not be newer: a restore to the second before
// FUNCTION FLUSH has to bring the functions back.
func describesRevisions(name string) bool {
	return name == stateName || name == semanticsName || strings.HasPrefix(name, keyspace.OriginsRowPrefix)
}
