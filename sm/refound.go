package sm

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/redoubt-db/redoubt/mvcc"
)

// A state may outlive its log: in a backup, or in the last directory that is left of a cluster. It then becomes the base of a new log, whose entries
// count from one again. The members of the old cluster and their receipts are removed. Keys, revisions, leases, directives and log time stay.

// Facts describe the pinned state.
func (s *Source) Facts() (mvcc.SnapshotFacts, error) { return s.sn.Facts() }

// WriteAt is WriteTo as of an earlier revision: see mvcc.Snapshot.WriteAt.
func (s *Source) WriteAt(main uint64, w io.Writer, stop <-chan struct{}) error {
	if facts, err := s.Facts(); err != nil || s.shard && main < facts.Revision {
		return cmp.Or(err, errors.New("a shard is backed up at its newest revision only, since it may have had other slots before"))
	}
	return s.sn.WriteAt(main, w, stop)
}

// Content is PartHash of all keys. It takes as long as reading all of them.
func (m *Machine) Content(rev uint64, stop <-chan struct{}) (uint64, error) {
	return m.PartHash(rev, mvcc.Part{}, stop)
}

// Restore makes a state from what Source.WriteTo or WriteAt wrote, as the base of a new log. dir must be empty or absent. Further bytes in r are an error,
// since r may be another kind of file. Restore uses only the file system and Trouble of o. For bump see mvcc.Refound.
func Restore(dir string, o mvcc.Options, r io.Reader, bump uint64, stop <-chan struct{}) error {
	m := New(Options{Store: o})
	m.dir = dir
	if err := m.makeDir(dir); err != nil {
		return fmt.Errorf("make the data directory: %w", err)
	}
	if number, err := m.current(); err != nil || number != 0 {
		return errors.Join(fmt.Errorf("%s holds a state already", dir), err)
	}
	path, in := m.path(storeFirst), bufio.NewReaderSize(r, recoverBuffer)
	if err := mvcc.Restore(m.at(path), in, stop); err != nil {
		return err
	}
	if _, err := in.ReadByte(); err != io.EOF {
		return errors.Join(fmt.Errorf("%w: there is more behind its end", mvcc.ErrSnapshot), err)
	}
	if err := mvcc.Refound(m.at(path), bump, forgetCluster); err != nil {
		return err
	}
	return m.setCurrent(storeFirst)
}

// Refound makes the state in dir the base of a new log. No Machine may have it open. Refound uses only the file system and Trouble of o. For bump see
// mvcc.Refound.
func Refound(dir string, o mvcc.Options, bump uint64) error {
	m := New(Options{Store: o})
	m.dir = dir
	number, err := m.current()
	if err != nil {
		return err
	}
	if number == 0 {
		return fmt.Errorf("%w: there is no %s in %s", ErrDamaged, currentName, dir)
	}
	return mvcc.Refound(m.at(m.path(number)), bump, forgetCluster)
}

// at returns the options of a store that is built at a path.
func (m *Machine) at(path string) mvcc.Options {
	return mvcc.Options{Dir: path, FS: m.fs(), Trouble: m.o.Store.Trouble}
}

// forgetCluster removes the nodes from the Machine's rows.
func forgetCluster(meta map[string][]byte) error {
	s, err := decodeState(meta[stateName])
	if err != nil {
		return err
	}
	meta[stateName] = (&state{logTime: s.logTime}).append(nil)
	delete(meta, membersName)
	delete(meta, alarmsName)
	return errors.Join(forgetFollowed(meta), doubtSlots(meta))
}
