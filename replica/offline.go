package replica

import (
	"context"
	"fmt"
	"time"
)

const (
	tailBytes    = 8 << 20 // of the log, read at a time
	pollInterval = 10 * time.Millisecond
)

// Entry is an element of the log.
type Entry struct {
	Index uint64
	Data  []byte
}

// Replay returns when the machine has applied all committed entries of the log in this directory,
// without asking another member. It is for tools that work on the directory of a stopped node. It
// returns the entries after those: a member has them on disk, but cannot know without a quorum
// whether they are committed. A sole voter knows, so it returns none.
func (r *Replica) Replay(ctx context.Context) (uncommitted []Entry, err error) {
	r.mu.Lock()
	status := r.core.Status()
	r.mu.Unlock()
	if err := r.awaitApplied(ctx, status.CommitIndex); err != nil {
		return nil, err
	}
	// A sole voter stops being one if the rest of its log promotes a learner.
	for r.members.Load().IsSoleVoter(r.identity.nodeID) && r.raftAppliedIndex.Load() < status.LastIndex {
		if err := r.awaitApplied(ctx, r.raftAppliedIndex.Load()+1); err != nil {
			return nil, err
		}
	}
	return r.readCommands(max(r.raftAppliedIndex.Load(), r.Applied())+1, status.LastIndex)
}

// awaitApplied returns when the entry of that index is applied. It may be one of Raft's own.
func (r *Replica) awaitApplied(ctx context.Context, index uint64) error {
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	for r.raftAppliedIndex.Load() < index {
		select {
		case <-poll.C:
		case <-r.stop:
			return ErrClosed
		case <-ctx.Done():
			return fmt.Errorf("replica: entry %d of %d is applied: %w", r.raftAppliedIndex.Load(), index, ctx.Err())
		}
	}
	return nil
}

// readCommands returns the machine's entries from first to last.
func (r *Replica) readCommands(first, last uint64) (commands []Entry, err error) {
	for next := first; next <= last; {
		entries, err := r.raftLog.Entries(next, last+1, tailBytes)
		if err != nil {
			return nil, fmt.Errorf("replica: read the log from %d: %w", next, err)
		}
		if len(entries) == 0 {
			return nil, fmt.Errorf("%w: the log ends at %d, before %d", ErrDamaged, next, last)
		}
		for i := range entries {
			if command, ok := entries[i].Command(); ok {
				commands = append(commands, Entry{Index: entries[i].Index, Data: command})
			}
		}
		next += uint64(len(entries))
	}
	return commands, nil
}
