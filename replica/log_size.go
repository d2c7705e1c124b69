package replica

// LogBytes returns the size of the Raft log, without the space that is reserved for later entries.
func (r *Replica) LogBytes() int64 { return r.raftLog.Bytes() }
