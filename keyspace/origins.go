package keyspace

import (
	"strings"

	"github.com/redoubt-db/redoubt/keyspace/internal/origins"
	"github.com/redoubt-db/redoubt/mvcc"
)

// Origin says which client created a revision, through which node, and in which second.
type Origin = origins.Origin

// OriginsRowPrefix begins the names of the meta rows that hold origins. The rows may extend beyond
// the store's revision.
const OriginsRowPrefix = origins.Prefix

// RowNeedsLogTime reports whether a meta row is invalid once log time has been set back.
func RowNeedsLogTime(name string) bool {
	return name == locksRow || strings.HasPrefix(name, OriginsRowPrefix)
}

// ClientName shortens a client's name to the length that is stored.
func ClientName(name string) string { return origins.Truncate(name) }

func (s *Space) loadOrigins() {
	names, values := s.Store.TakeMetas(origins.Prefix)
	s.originLog = origins.Load(names, values, s.Store.Revision())
}

// RecordOrigin stores the origin of a revision that a request has just made. now is log time in
// milliseconds. It needs the store's lock.
func (s *Space) RecordOrigin(revision uint64, now int64, client []byte, node string) {
	s.originLog.Record(revision, now/1000, client, node, s.Store.Compacted())
}

// SaveOrigins adds the origins noted since the last call to the batch that has their revisions.
// Call it right before the commit.
func (s *Space) SaveOrigins(b *mvcc.Batch) { s.originLog.Save(b.DropMeta, b.StoreMeta) }

// Origin returns the origin of a revision, or zero if it is unknown. It needs the store's read
// lock.
func (s *Space) Origin(revision uint64) Origin {
	r := s.originLog.Read()
	return r.At(revision)
}

// RevisionAt returns the last revision made up to the end of a second, or 0 if it is unknown. It
// needs the store's read lock.
func (s *Space) RevisionAt(second int64) uint64 { return s.originLog.Until(second) }

// OriginReader finds the origins of revisions.
type OriginReader = origins.Reader

// Origins returns the origins of all revisions, even of those after the view's. Hold the store's
// read lock while you use them.
func (v *View) Origins() OriginReader { return v.space.originLog.Read() }
