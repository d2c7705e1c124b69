package raftlog

import (
	"fmt"

	"github.com/lni/dragonboat/v4/raftio"
	pb "github.com/lni/dragonboat/v4/raftpb"
)

// SaveRaftState saves everything that must be on disk before the next message, in one record.
func (l *Log) SaveRaftState(updates []pb.Update, _ uint64) error {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	if err := l.beginRecord(); err != nil {
		return err
	}
	firstIndex, mayDefer := uint64(0), l.mayDeferSync(updates)
	for i := range updates {
		u := &updates[i]
		if len(updates) == 1 && l.group(u.ShardID, u.ReplicaID).onlyEntries(u) {
			firstIndex = u.EntriesToSave[0].Index
		}
		if err := l.stage(u); err != nil {
			return l.fail(err)
		}
	}
	return l.commitTo(firstIndex, mayDefer)
}

// stage adds an update to the record, or keeps its state for the next one.
func (l *Log) stage(u *pb.Update) error {
	g := l.group(u.ShardID, u.ReplicaID)
	if g.canDefer(u) {
		if !pb.IsEmptyState(u.State) {
			l.mu.Lock()
			g.unsavedHardState = u.State
			l.mu.Unlock()
		}
		return nil
	}
	state := u.State
	if pb.IsEmptyState(state) {
		state = g.unsavedHardState // dragonboat has been told that it is saved
	}
	l.recordBuilder.replica(g.id)
	if !pb.IsEmptyState(state) && !pb.IsStateEqual(state, g.savedHardState) {
		l.recordBuilder.state(state)
	}
	if g.hasUnsavedTrim {
		l.recordBuilder.words(kindRange, g.firstIndex, g.lastIndex)
	}
	first, last := g.firstIndex, g.lastIndex
	if !pb.IsEmptySnapshot(u.Snapshot) && u.Snapshot.Index > g.snapshotIndex {
		if err := l.stageSnapshot(&u.Snapshot); err != nil {
			return err
		}
		first, last = u.Snapshot.Index+1, u.Snapshot.Index
		l.recordBuilder.words(kindRange, first, last)
	}
	return l.stageEntries(u.EntriesToSave, first, last)
}

// stageEntries adds entries to the record. They replace those from their first index on. There must
// be no gap.
func (l *Log) stageEntries(entries []pb.Entry, first, last uint64) error {
	size := 0
	for i := range entries {
		size += entries[i].SizeUpperLimit() + itemHeaderLen
	}
	l.recordBuilder.grow(size)
	for i := range entries {
		e := &entries[i]
		if e.Index < first || e.Index > last+1 || i > 0 && e.Index != last+1 {
			return fmt.Errorf("raftlog: entry %d is saved in a log from %d to %d", e.Index, first, last)
		}
		l.recordBuilder.entry(e)
		last = e.Index
	}
	return nil
}

func (l *Log) stageSnapshot(ss *pb.Snapshot) error {
	data, err := ss.Marshal()
	if err == nil {
		l.recordBuilder.bytes(kindSnapshot, data)
	}
	return err
}

// stageDeferred adds the parts of a replica that wait for a record.
func (l *Log) stageDeferred(g *replicaLog) {
	deferred := !pb.IsEmptyState(g.unsavedHardState) && !pb.IsStateEqual(g.unsavedHardState, g.savedHardState)
	if !deferred && !g.hasUnsavedTrim {
		return
	}
	l.recordBuilder.replica(g.id)
	if deferred {
		l.recordBuilder.state(g.unsavedHardState)
	}
	if g.hasUnsavedTrim {
		l.recordBuilder.words(kindRange, g.firstIndex, g.lastIndex)
	}
}

// SaveBootstrapInfo saves how a replica was first started.
func (l *Log) SaveBootstrapInfo(shard, replica uint64, bootstrap pb.Bootstrap) error {
	data, err := bootstrap.Marshal()
	if err != nil {
		return err
	}
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	if err := l.beginRecord(); err != nil {
		return err
	}
	l.recordBuilder.replica(raftio.GetNodeInfo(shard, replica))
	l.recordBuilder.bytes(kindBootstrap, data)
	return l.commit()
}

// SaveSnapshots records snapshots that are newer than the recorded one. Startup rejects a snapshot
// above the commit index, so the commit index goes into the same record. It is at least the
// snapshot's index, since applied entries are committed, although dragonboat may report that later.
func (l *Log) SaveSnapshots(updates []pb.Update) error {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	if err := l.beginRecord(); err != nil {
		return err
	}
	for i := range updates {
		u := &updates[i]
		g := l.group(u.ShardID, u.ReplicaID)
		if pb.IsEmptySnapshot(u.Snapshot) || u.Snapshot.Index <= g.snapshotIndex {
			continue
		}
		if s := g.newest(); !pb.IsEmptyState(s) && s.Commit < u.Snapshot.Index {
			s.Commit = u.Snapshot.Index
			l.mu.Lock()
			g.unsavedHardState = s
			l.mu.Unlock()
		}
		l.stageDeferred(g)
		l.recordBuilder.replica(g.id)
		if err := l.stageSnapshot(&u.Snapshot); err != nil {
			return l.fail(err)
		}
	}
	return l.commit()
}

// RemoveEntriesTo truncates the log up to an index, and removes the segments that hold only such
// entries. If there are none, the next record says where the log begins. If that record is lost,
// the entries come back, which is harmless.
func (l *Log) RemoveEntriesTo(shard, replica, index uint64) error {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	if err := l.beginRecord(); err != nil {
		return err
	}
	g := l.logsByReplica[raftio.GetNodeInfo(shard, replica)]
	if g == nil {
		return nil
	}
	if first := min(index, g.lastIndex) + 1; first > g.firstIndex {
		l.mu.Lock()
		g.setRange(first, g.lastIndex)
		g.hasUnsavedTrim = true
		l.mu.Unlock()
	}
	return l.reclaim()
}

// reclaim removes the leading segments that are no longer needed. It first saves the state that
// makes them unnecessary.
func (l *Log) reclaim() error {
	if l.droppable() == 0 {
		return nil
	}
	for _, g := range l.sortedGroups() {
		l.stageDeferred(g)
	}
	if err := l.commit(); err != nil {
		return err
	}
	if err := l.drop(); err != nil {
		return l.fail(err)
	}
	return nil
}

// CompactEntriesTo does nothing: the space was freed when the entries were removed.
func (l *Log) CompactEntriesTo(uint64, uint64, uint64) (<-chan struct{}, error) {
	done := make(chan struct{})
	close(done)
	return done, nil
}

// RemoveNodeData forgets a replica.
func (l *Log) RemoveNodeData(shard, replica uint64) error {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	if err := l.beginRecord(); err != nil {
		return err
	}
	id := raftio.GetNodeInfo(shard, replica)
	if l.logsByReplica[id] == nil {
		return nil
	}
	l.recordBuilder.replica(id)
	l.recordBuilder.words(kindGone)
	if err := l.commit(); err != nil {
		return err
	}
	return l.reclaim()
}

// ImportSnapshot makes a replica begin with a snapshot, and forgets everything else about it.
func (l *Log) ImportSnapshot(ss pb.Snapshot, replica uint64) error {
	bootstrap, err := (&pb.Bootstrap{Join: true, Type: ss.Type}).Marshal()
	if err != nil {
		return err
	}
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	if err := l.beginRecord(); err != nil {
		return err
	}
	id := raftio.GetNodeInfo(ss.ShardID, replica)
	l.recordBuilder.replica(id)
	l.recordBuilder.words(kindGone)
	l.recordBuilder.replica(id)
	l.recordBuilder.bytes(kindBootstrap, bootstrap)
	l.recordBuilder.state(pb.State{Term: ss.Term, Commit: ss.Index})
	if err := l.stageSnapshot(&ss); err != nil {
		return l.fail(err)
	}
	l.recordBuilder.words(kindRange, ss.Index+1, ss.Index)
	if err := l.commit(); err != nil {
		return err
	}
	return l.reclaim()
}
