package sm

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"strings"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
)

// A state may outlive its log: in a backup, or in the last surviving directory of a group. It then
// becomes the base of a new log, whose entries count from one again. The members of the old group
// and their receipts are removed. Keys, revisions, leases, directives and log time stay.

// Info describes the pinned state.
func (s *SnapshotSource) Info() (mvcc.SnapshotInfo, error) { return s.snapshot.Info() }

// WriteAt is WriteTo as of an earlier revision: see mvcc.Snapshot.WriteAt.
func (s *SnapshotSource) WriteAt(main uint64, w io.Writer, stop <-chan struct{}) error {
	if facts, err := s.Info(); err != nil || s.isShard && main < facts.Revision {
		return cmp.Or(err, errors.New("a shard is backed up at its newest revision only, since it may have had other slots before"))
	}
	return s.machine.Guard("a backup", func() error { return s.snapshot.WriteAt(main, w, stop) })
}

// ContentHash is PartHash of all keys. It takes as long as reading all of them.
func (m *Machine) ContentHash(rev uint64, stop <-chan struct{}) (uint64, error) {
	return m.PartHash(rev, mvcc.KeyPartition{}, stop)
}

// Restore creates a state from what SnapshotSource.WriteTo or WriteAt wrote, as the base of a new
// log. dir must be empty or absent. Trailing bytes in r are an error, since r may be another kind
// of file. Of o, Restore uses only the file system and mvcc.Options.OnError. For bump see
// mvcc.ResetForNewLog.
func Restore(dir string, o mvcc.Options, r io.Reader, bump uint64, stop <-chan struct{}) error {
	return restore(dir, o, r, bump, stop, func(mvcc.Options) error { return nil })
}

// restore is Restore with a function that may change the store before it is reset for the new log.
func restore(dir string, o mvcc.Options, r io.Reader, bump uint64, stop <-chan struct{}, update func(mvcc.Options) error) error {
	m := New(Options{StoreOptions: o})
	m.dir = dir
	if err := m.makeDir(dir); err != nil {
		return fmt.Errorf("make the data directory: %w", err)
	}
	if number, err := m.readCurrent(); err != nil || number != 0 {
		return errors.Join(fmt.Errorf("%s holds a state already", dir), err)
	}
	path, in := m.path(storeFirst), bufio.NewReaderSize(r, recoverBuffer)
	if err := mvcc.Restore(m.storeOptions(path), in, stop); err != nil {
		return err
	}
	if _, err := in.ReadByte(); err != io.EOF {
		return errors.Join(fmt.Errorf("%w: there is data after its end", mvcc.ErrSnapshot), err)
	}
	if err := update(m.storeOptions(path)); err != nil {
		return err
	}
	if err := mvcc.ResetForNewLog(m.storeOptions(path), bump, clearGroupState); err != nil {
		return err
	}
	return m.setCurrent(storeFirst)
}

// Rebase makes the state in dir the base of a new log. No Machine may have it open. Of o, Rebase
// uses only the file system and mvcc.Options.OnError. For bump see mvcc.ResetForNewLog.
func Rebase(dir string, o mvcc.Options, bump uint64) error {
	return rebase(dir, o, bump, clearGroupState)
}

// RebaseWithSource is Rebase for a state that continues to replicate from its source, if any.
func RebaseWithSource(dir string, o mvcc.Options, bump uint64) error {
	return rebase(dir, o, bump, func(meta map[string][]byte) error {
		source, hasSource := meta[sourceName]
		delete(meta, sourceName)
		err := clearGroupState(meta)
		if hasSource {
			meta[sourceName] = source
		}
		return err
	})
}

// RewindClock is Rebase that also sets log time back to now, in milliseconds, if it is later.
// Deadlines stay as they are. The origins of revisions are dropped, since their times must ascend.
func RewindClock(dir string, o mvcc.Options, bump uint64, now int64) error {
	return rebase(dir, o, bump, func(meta map[string][]byte) error {
		s, err := decodeState(meta[stateName])
		if err != nil {
			return err
		}
		if s.logTimeMillis > now {
			meta[stateName] = (&machineState{logTimeMillis: now}).append(nil)
			maps.DeleteFunc(meta, func(name string, _ []byte) bool { return keyspace.RowNeedsLogTime(name) })
		}
		return clearGroupState(meta)
	})
}

func rebase(dir string, o mvcc.Options, bump uint64, change func(meta map[string][]byte) error) error {
	m := New(Options{StoreOptions: o})
	m.dir = dir
	number, err := m.readCurrent()
	if err != nil {
		return err
	}
	if number == 0 {
		return fmt.Errorf("%w: there is no %s in %s", ErrDamaged, currentName, dir)
	}
	return mvcc.ResetForNewLog(m.storeOptions(m.path(number)), bump, change)
}

// storeOptions returns the options of a store that is built at a path.
func (m *Machine) storeOptions(path string) mvcc.Options {
	return mvcc.Options{Dir: path, FS: m.fs(), OnError: m.o.StoreOptions.OnError}
}

// clearGroupState removes everything about the old group from the Machine's meta rows.
func clearGroupState(meta map[string][]byte) error {
	s, err := decodeState(meta[stateName])
	if err != nil {
		return err
	}
	meta[stateName] = (&machineState{logTimeMillis: s.logTimeMillis}).append(nil)
	delete(meta, membersName)
	delete(meta, alarmsName)
	maps.DeleteFunc(meta, func(name string, _ []byte) bool { return strings.HasPrefix(name, mvcc.TransientMetaPrefix) })
	return errors.Join(clearSource(meta), suspendSlots(meta))
}
