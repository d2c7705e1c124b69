package replica

import "github.com/lni/dragonboat/v4/raftpb"

// saveBeforeSendBarrier keeps a leader from sending entries before they are on its own disk, if
// that disk is what commits them.
//
// Raft sends entries while they are being written, since they are committed only when a majority
// has them. If this node is the only voter, dragonboat does so too, and reports them as committed
// in the same message:
//
//	append 7, which commits it; entries 7, commit 7 -> learner; save 7
//
// The learner would apply the entry, and its clients would see a write that a power loss at the
// voter rolls back. Afterwards the learner would reject the voter's new entry 7 at each startup. So
// a message that reports a commit index beyond the saved entries waits for the save, which comes
// next.
//
// All of this runs on the goroutine that steps Raft.
type saveBeforeSendBarrier struct {
	savedIndex      uint64 // the last entry that this process saved
	delayedMessages []raftpb.Message
}

// delay gets a message that is about to be sent. If the message has to wait, delay keeps it and
// returns true.
func (d *saveBeforeSendBarrier) delay(m *raftpb.Message) bool {
	if m.Type != raftpb.Replicate || m.Commit <= d.savedIndex && len(d.delayedMessages) == 0 {
		return false
	}
	d.delayedMessages = append(d.delayedMessages, *m)
	return true
}

// release records which entries are saved, and returns the messages that waited for that.
func (d *saveBeforeSendBarrier) release(updates []raftpb.Update) (free []raftpb.Message) {
	for i := range updates {
		if n := len(updates[i].EntriesToSave); n > 0 {
			d.savedIndex = updates[i].EntriesToSave[n-1].Index
		}
	}
	free, d.delayedMessages = d.delayedMessages, nil
	return free
}
