package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/raftpb"
)

// tailBytes is how much of the log is read at a time.
const tailBytes = 8 << 20

// Entry is an element of the log.
type Entry struct {
	Index uint64
	Data  []byte
}

// Replay returns when the machine has applied all committed entries of the log in this directory,
// without asking another member. It is for tools that work on the directory of a stopped node. It
// returns the entries after those: a member has them on disk, but cannot know without a quorum
// whether they are committed. A group of one knows, so it returns none.
func (r *Replica) Replay(ctx context.Context) (uncommitted []Entry, err error) {
	log, err := r.nodeHost.GetLogReader(shardID)
	if err != nil {
		return nil, fmt.Errorf("replica: %w", err)
	}
	first, last := log.GetRange()
	state, _ := log.NodeState()
	// the state may be ahead, since the commit index is not synced on its own
	lastCommitted, uncommitted, err := scanCommands(log, first, last, max(state.Commit, r.Applied()))
	if err != nil {
		return nil, err
	}
	if err := r.awaitApplied(ctx, lastCommitted); err != nil {
		return nil, err
	}
	if err := r.awaitReplayed(ctx, state.Commit); err != nil { // including changes of the membership
		return nil, err
	}
	if m := r.Membership(); len(m.Voters) == 1 && m.Voters[0] == r.identity.nodeID && len(uncommitted) > 0 {
		return nil, r.awaitApplied(ctx, uncommitted[len(uncommitted)-1].Index)
	}
	return uncommitted, nil
}

// awaitApplied returns when the machine has applied the entry of that index.
func (r *Replica) awaitApplied(ctx context.Context, last uint64) error {
	return r.awaitIndex(ctx, last, r.Applied)
}

// awaitReplayed is awaitApplied for Raft's own entries, which the machine does not get.
func (r *Replica) awaitReplayed(ctx context.Context, last uint64) error {
	return r.awaitIndex(ctx, last, func() uint64 {
		applied, ok := appliedByRaft(r.nodeUser)
		if !ok {
			return last
		}
		return applied
	})
}

func (r *Replica) awaitIndex(ctx context.Context, last uint64, applied func() uint64) error {
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	for applied() < last {
		select {
		case <-poll.C:
		case <-r.stop:
			return ErrClosed
		case <-ctx.Done():
			return fmt.Errorf("replica: entry %d of %d is applied: %w", applied(), last, ctx.Err())
		}
	}
	return nil
}

// scanCommands finds the machine's entries from first to last. It returns the index of the last
// committed one, or 0 if there is none, and the entries after commit.
func scanCommands(log dragonboat.ReadonlyLogReader, first, last, commit uint64) (lastCommitted uint64, uncommitted []Entry, err error) {
	for next := first; next <= last; {
		entries, err := log.Entries(next, last+1, tailBytes)
		if err != nil {
			return 0, nil, fmt.Errorf("replica: read the log from %d: %w", next, err)
		}
		if len(entries) == 0 {
			return 0, nil, fmt.Errorf("%w: the log ends at %d, before %d", ErrDamaged, next, last)
		}
		for i := range entries {
			index := entries[i].Index
			data, err := payload(&entries[i])
			switch {
			case err != nil:
				return 0, nil, err
			case len(data) == 0:
			case index <= commit:
				lastCommitted = index
			default:
				uncommitted = append(uncommitted, Entry{Index: index, Data: data})
			}
		}
		next = entries[len(entries)-1].Index + 1
	}
	return lastCommitted, uncommitted, nil
}

var errEncoding = errors.New("replica: an entry of the log is encoded in a way this version does not use")

// payload returns the bytes of an entry that the machine would get, or nothing for Raft's own
// entries. An encoded entry begins with one byte of dragonboat's, which is 0 without compression
// and sessions.
func payload(e *raftpb.Entry) ([]byte, error) {
	switch {
	case len(e.Cmd) == 0 || e.Type == raftpb.ConfigChangeEntry:
		return nil, nil
	case e.Type == raftpb.ApplicationEntry:
		return e.Cmd, nil
	case e.Type == raftpb.EncodedEntry && e.Cmd[0] == 0:
		return e.Cmd[1:], nil
	}
	return nil, fmt.Errorf("%w: entry %d", errEncoding, e.Index)
}
