package core

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/redoubt-db/redoubt/replica/internal/raftlog"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

const (
	cacheBytesMax = 8 << 20 // up to which applied entries stay in memory for members that lack them
	entryOverhead = 160     // bytes of memory that an entry takes in addition to its data
)

// storage is the saved log as the library reads it. It has all terms in memory, and the newest
// entries: those that this process saved and has not applied, and some that followers still need.
type storage struct {
	log   Log
	fatal func(reason string)

	initialState   raftmsg.HardState
	initialMembers *pb.ConfState

	// The entries are those after baseIndex, up to lastIndex.
	baseIndex, lastIndex uint64
	terms                raftmsg.Terms // from baseIndex on
	cache                []*pb.Entry   // the last entries
	cacheBytes           uint64

	// See log_read.go.
	appliedIndex uint64
	loaded       [][]*pb.Entry // older entries that members need next
	hasMissed    bool          // the current step needed applied entries that are not in memory
}

var _ raft.Storage = (*storage)(nil)

func newStorage(cfg *Config, log *raftlog.Summary, state raftmsg.HardState, members *raftmsg.Membership) storage {
	s := storage{log: cfg.Log, fatal: cfg.Fatal, initialState: state, initialMembers: confState(members)}
	s.restore(&log.Snapshot)
	for _, run := range log.Terms {
		if index := max(run.Index, s.baseIndex+1); index <= log.LastIndex {
			s.terms.Append(index, log.Terms.At(index))
		}
	}
	s.lastIndex = log.LastIndex
	return s
}

// restore replaces all entries by a snapshot.
func (s *storage) restore(snapshot *raftmsg.Snapshot) {
	s.baseIndex = snapshot.Index
	s.lastIndex = snapshot.Index
	s.terms = raftmsg.Terms{{Index: snapshot.Index, Term: snapshot.Term}}
	s.cache, s.cacheBytes = nil, 0
}

// append replaces the log from the first of the entries on.
func (s *storage) append(entries []*pb.Entry) {
	if len(entries) == 0 {
		return
	}
	if first := entries[0].GetIndex(); first <= s.lastIndex {
		keep := int(max(first, s.firstCached()) - s.firstCached())
		s.cacheBytes -= memoryOf(s.cache[keep:])
		s.cache = slices.Delete(s.cache, keep, len(s.cache))
		s.terms.Truncate(first - 1)
	}
	for _, e := range entries {
		s.lastIndex = e.GetIndex()
		s.terms.Append(s.lastIndex, e.GetTerm())
	}
	s.cache, s.cacheBytes = append(s.cache, entries...), s.cacheBytes+memoryOf(entries)
}

func (s *storage) firstCached() uint64 { return s.lastIndex + 1 - uint64(len(s.cache)) }

// evict drops applied entries from memory: those that no member needs, and others while the cache
// is too large.
func (s *storage) evict(appliedIndex, unneededIndex uint64) {
	s.appliedIndex = max(s.appliedIndex, appliedIndex)
	n := 0
	for index := s.firstCached(); n < len(s.cache) && index <= appliedIndex; n, index = n+1, index+1 {
		if index > unneededIndex && s.cacheBytes <= cacheBytesMax {
			break
		}
		s.cacheBytes -= memoryOf(s.cache[n : n+1])
	}
	if clear(s.cache[:n]); n == len(s.cache) {
		s.cache = s.cache[:0]
	} else {
		s.cache = s.cache[n:]
	}
}

// trim forgets the entries up to an applied one.
func (s *storage) trim(index uint64) {
	if index > s.baseIndex {
		s.evict(index, index)
		s.baseIndex = index
		s.terms.Trim(index)
	}
}

func memoryOf(entries []*pb.Entry) (bytes uint64) {
	for _, e := range entries {
		bytes += entryOverhead + uint64(len(e.Data))
	}
	return bytes
}

// InitialState implements raft.Storage.
func (s *storage) InitialState() (*pb.HardState, *pb.ConfState, error) {
	state := s.initialState
	return &pb.HardState{Term: &state.Term, Vote: &state.Vote, Commit: &state.Commit}, s.initialMembers, nil
}

// Entries implements raft.Storage. It reads the disk only for entries that an earlier process has
// left unapplied, since the library cannot do without those.
func (s *storage) Entries(low, high, bytesMax uint64) ([]*pb.Entry, error) {
	entries := s.inMemory(low)
	switch {
	case low <= s.baseIndex:
		return nil, raft.ErrCompacted
	case high > s.lastIndex+1:
		return nil, raft.ErrUnavailable
	case entries == nil && low <= s.appliedIndex:
		s.hasMissed = true
		return nil, raft.ErrCompacted
	case entries == nil:
		read, err := s.log.Entries(low, min(high, s.firstCached()), bytesMax)
		return s.checked(low, read, err), nil
	}
	entries = entries[:min(uint64(len(entries)), high-low)]
	n, size := 1, memoryOf(entries[:1])
	for ; n < len(entries); n++ {
		if size += memoryOf(entries[n : n+1]); size > bytesMax {
			break
		}
	}
	return slices.Clone(entries[:n]), nil
}

// inMemory returns some entries from an index on, or nil if they have to be read.
func (s *storage) inMemory(low uint64) []*pb.Entry {
	entries := entriesFrom(s.cache, low)
	for i := 0; entries == nil && i < len(s.loaded); i++ {
		entries = entriesFrom(s.loaded[i], low)
	}
	return entries
}

// entriesFrom returns nil unless one of the entries has that index.
func entriesFrom(entries []*pb.Entry, index uint64) []*pb.Entry {
	if len(entries) == 0 || index < entries[0].GetIndex() || index > entries[len(entries)-1].GetIndex() {
		return nil
	}
	return entries[index-entries[0].GetIndex():]
}

// checked converts the result of a read of the log.
func (s *storage) checked(low uint64, entries []raftmsg.Entry, err error) []*pb.Entry {
	if err != nil {
		s.fatal(fmt.Sprintf("read entry %d of the Raft log: %v", low, err))
	}
	if len(entries) == 0 {
		s.fatal(fmt.Sprintf("the Raft log lacks entry %d", low))
	}
	for i := range entries {
		if !entries[i].Valid() {
			s.fatal(fmt.Sprintf("entry %d of the Raft log is encoded in a way that this version does not know", entries[i].Index))
		}
	}
	return toRaftEntries(entries)
}

// Term implements raft.Storage.
func (s *storage) Term(index uint64) (uint64, error) {
	switch {
	case index < s.baseIndex:
		return 0, raft.ErrCompacted
	case index > s.lastIndex:
		return 0, raft.ErrUnavailable
	}
	return s.terms.At(index), nil
}

// FirstIndex implements raft.Storage.
func (s *storage) FirstIndex() (uint64, error) { return s.baseIndex + 1, nil }

// LastIndex implements raft.Storage.
func (s *storage) LastIndex() (uint64, error) { return s.lastIndex, nil }

// Snapshot implements raft.Storage. The library needs only a lower bound of the index: the member
// gets the state that is applied when the transfer begins.
func (s *storage) Snapshot() (*pb.Snapshot, error) {
	if s.baseIndex == 0 || s.hasMissed {
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	return &pb.Snapshot{Metadata: &pb.SnapshotMetadata{Index: new(s.baseIndex), Term: new(s.terms.At(s.baseIndex))}}, nil
}
