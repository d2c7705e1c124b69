package replica

import "github.com/redoubt-db/redoubt/replica/internal/raftmsg"

// ReadIndex calls done(nil) when this node has applied everything that was committed on any node
// when ReadIndex was called. Reads of the local machine are then linearizable. done is called
// exactly once, from another goroutine or before ReadIndex returns, and must not block. It gets
// ErrNoQuorum after Options.ReadTimeout, and ErrClosed when the replica closes.
//
// Without a lease a call costs a round trip, for any number of reads. So event loops call it once
// per iteration.
func (r *Replica) ReadIndex(done func(error)) {
	if r.IsSingleNode() {
		done(nil)
		return
	}
	r.core.Read(r.lock(), done)
	r.unlock()
}

// ReadLocal is like ReadIndex, but needs no quorum and never fails. It waits for the writes that
// this node has received, for at most two heartbeat intervals. While this node holds a lease it
// waits as long as necessary, and reads are then linearizable.
func (r *Replica) ReadLocal(done func(error)) {
	if r.IsFresh() {
		done(nil)
		return
	}
	r.core.ReadLocal(r.lock(), done)
	r.unlock()
}

// IsFresh reports whether ReadLocal has nothing to wait for.
func (r *Replica) IsFresh() bool { return r.IsSingleNode() || r.core.Tracker().IsFresh() }

// IsFreshFor reports whether this node has applied every write of these keys that it has received.
func (r *Replica) IsFreshFor(db uint32, keys [][]byte) bool {
	return r.core.Tracker().IsFreshFor(db, keys)
}

// IsSingleNode reports whether this node is known to be the only member. A read of the local
// machine is then linearizable without ReadIndex. The first other member ends this until the
// process restarts.
func (r *Replica) IsSingleNode() bool { return r.isSingleNode.Load() }

// HasLease reports whether this node holds a read lease.
func (r *Replica) HasLease() bool { return r.core.Tracker().HasLease() }

// IsCurrent reports whether a read of the local machine is linearizable now, without ReadIndex.
func (r *Replica) IsCurrent() bool { return r.IsSingleNode() || r.core.Tracker().IsCurrent() }

// IsCurrentFor reports whether this node is a follower whose lease shows that it has applied every
// write of these keys that any client saw before the call. The entries that it has not applied do
// not advance log time beyond logTimeMillis.
func (r *Replica) IsCurrentFor(db uint32, keys [][]byte) (logTimeMillis int64, current bool) {
	return r.core.Tracker().IsCurrentFor(db, keys)
}

// footprint asks the machine about an entry. Raft's own entries count as changing any key.
func (r *Replica) footprint(
	e *raftmsg.Entry, touch func(key []byte), touchPrefix func(db uint32, prefix []byte),
) (logTimeMillis int64, known bool) {
	m, ok := r.opts.Machine.(Footprinter)
	command, isCommand := e.Command()
	if !ok || !isCommand {
		return 0, false
	}
	logTimeMillis, known = m.Footprint(command, touch, touchPrefix)
	if p, ok := m.(Previewer); ok && known {
		p.Preview(e.Index, command)
	}
	return logTimeMillis, known
}
