package mvcc

import (
	"bytes"
	"errors"
	"fmt"
)

// KeysChangedAt returns the keys of a database that were put or deleted at a main revision, in
// order. A key may appear more than once. rebound reports that the revision emptied or swapped the
// database instead.
//
// Unlike ChangeReader it also works at the compacted revision, where the last put or tombstone of
// each key remains but the versions before them do not. The caller holds no lock of the store.
func (s *Store) KeysChangedAt(main uint64, database uint32) (keys [][]byte, rebound bool, err error) {
	db := s.openRecords()
	defer func() { err = errors.Join(err, db.Close()) }()
	s.RLock() // after the snapshot was taken: records that are missing there were compacted before
	v, err := s.At(main)
	var ks KeyspaceID
	if err == nil {
		ks = v.Keyspace(database)
	}
	s.RUnlock()
	if err != nil {
		return nil, false, err
	}
	err = db.eachRecord(main, main, func(rev Revision, b []byte) error {
		var r diskRecord
		if err := r.decode(rev, b); err != nil {
			return fmt.Errorf("record %v: %w", rev, err)
		}
		switch {
		case r.kind == kindBind && r.database == database:
			rebound = true
		case (r.kind == kindPut || r.kind == kindTombstone) && r.keyspace == ks:
			keys = append(keys, bytes.Clone(r.key))
		}
		return nil
	})
	return keys, rebound, err
}
