package keyspace

import (
	"errors"
	"math"
	"slices"

	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/search"
)

// This file tells a search how its revision differs from an index: see indexer.go.
//
//	revision   10         20          30
//	           |-- feed --|--- log ---|
//	           AT 10      the index   now
//
// A search at 30 reads the keys in the log. One at 10 also reads those that the change feed has
// from 11 to 20.

// A search walks if it would have to look at more changes than this, plus one for each document.
const changesPerSearchMin = 2000

var errWalkInstead = errors.New("keyspace: the index is of no use at this revision")

// indexedState returns the real store's state for a keyspace of the scratch store. The keys that
// the request has used count as changed.
func (ss *ScratchSpace) indexedState(ks mvcc.KeyspaceID) indexedState {
	if db, ok := ss.Source(ks); !ok || db != 0 {
		return indexedState{}
	}
	ss.RequireLock(0)
	real := ss.realSpace
	real.Store.RLock()
	state := real.indexer.state()
	usable := state.keyspace == real.Store.View().Keyspace(0) && len(real.orphanedLeaseKeys[state.keyspace]) == 0
	real.Store.RUnlock()
	if !usable {
		return indexedState{}
	}
	state.keyspace, state.changeLog = ks, slices.Clip(state.changeLog)
	for _, key := range ss.OwnKeys(ks) {
		state.changeLog = appendLoggedKey(state.changeLog, key)
	}
	return state
}

// IndexesBuilding returns how many indexes this node has yet to build. It needs the store's read
// lock.
func (s *Space) IndexesBuilding() (n int) {
	state := s.indexer.state()
	for _, name := range s.indexes.Names() {
		definition, _ := s.indexes.Definition(name)
		if x, ok := state.byDefinition[definition]; !ok || x.state == search.Building || state.keyspace != s.Store.View().Keyspace(0) {
			n++
		}
	}
	return n
}

func (d *Documents) localIndex(x *search.Index) localIndex {
	if local, ok := d.indexed.byDefinition[x.Encode()]; ok && d.indexed.keyspace == d.v.keyspace {
		return local
	}
	return localIndex{state: search.Building}
}

// Status describes this node's data structure for an index.
func (d *Documents) Status(x *search.Index) (search.State, search.Size) {
	local := d.localIndex(x)
	return local.state, local.inverted.Size()
}

// Indexed returns this node's data structure for an index, or false if the search has to walk.
func (d *Documents) Indexed(x *search.Index) (search.Indexed, bool) {
	local := d.localIndex(x)
	if local.state != search.Ready {
		return search.Indexed{}, false
	}
	limit := changesPerSearchMin + local.inverted.Len()
	keys, size := loggedKeys(d.indexed.changeLog, limit)
	ok := size == len(d.indexed.changeLog)
	if ok && d.revision < local.revision {
		keys, ok = d.appendChanges(keys, &local, limit)
	}
	if !ok {
		return search.Indexed{}, false
	}
	d.v.stepMeter.chargeLookups(len(keys))
	indexed := search.Indexed{Inverted: local.inverted, Changed: local.covered(sortedSet(keys)), NowMillis: d.v.estimatedNowMillis}
	if d.v.historical {
		indexed.NowMillis = math.MinInt64
	}
	if d.foreignSlots != nil {
		indexed.Hides = d.foreignSlots.HasKey
	}
	return indexed, true
}

// appendChanges appends the keys that changed between the view's revision and the index's. It
// returns false if there are too many, or if the change feed cannot tell.
func (d *Documents) appendChanges(keys [][]byte, local *localIndex, limit int) (_ [][]byte, ok bool) {
	const changesPerDocument = 8 // each field of a hash is a change, and reading the feed is cheaper than a walk
	if d.relock == nil || local.revision-d.revision > uint64(limit) {
		return nil, false
	}
	var names byteArena
	feed, left := mvcc.ChangeReader{Store: d.v.space.Store, KeysOnly: true}, limit*changesPerDocument
	_, err := feed.Read(mvcc.EndOf(d.revision), math.MaxInt, math.MaxInt, func(c *mvcc.FeedChange) error {
		switch left--; {
		case c.Rev.Main > local.revision:
			return errFeedRead
		case left < 0 || c.Kind == mvcc.ChangeBind && (c.Database == 0 || !c.DatabaseFlushed && c.FromDatabase == 0):
			return errWalkInstead
		case c.Database == 0 && (len(keys) == 0 || !slices.Equal(keys[len(keys)-1], c.Key)):
			keys = append(keys, names.copy(c.Key))
		}
		return nil
	})
	return keys, err == nil || errors.Is(err, errFeedRead)
}

var errFeedRead = errors.New("keyspace: the feed has reached the index's revision")
