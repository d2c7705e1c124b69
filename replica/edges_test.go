package replica

import (
	"errors"
	"testing"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/raftpb"
	"github.com/lni/vfs"
)

// These tests check single conditions whose mutations no other test detects.

// TestOwnDiskKeepsOrder checks that all messages after one that waits for the disk wait too.
// Otherwise a member would get them out of order.
func TestOwnDiskKeepsOrder(t *testing.T) {
	d := saveBeforeSendBarrier{savedIndex: 5}
	for i, c := range []struct {
		message raftpb.Message
		waits   bool
	}{
		{raftpb.Message{Type: raftpb.Replicate, Commit: 5}, false},
		{raftpb.Message{Type: raftpb.Replicate, Commit: 6}, true},
		{raftpb.Message{Type: raftpb.Replicate, Commit: 5}, true},
		{raftpb.Message{Type: raftpb.Heartbeat, Commit: 6}, false},
	} {
		if got := d.delay(&c.message); got != c.waits {
			t.Errorf("message %d waits: %v, want %v", i, got, c.waits)
		}
	}
	free := d.release([]raftpb.Update{{EntriesToSave: []raftpb.Entry{{Index: 6}}}})
	if len(free) != 2 || free[0].Commit != 6 || d.delay(&raftpb.Message{Type: raftpb.Replicate, Commit: 6}) {
		t.Errorf("when entry 6 is saved %v may leave", free)
	}
}

// TestIdentityIsSynced: a loss of power leaves the file as it was written.
func TestIdentityIsSynced(t *testing.T) {
	fs := vfs.NewStrictMem()
	h := &raftDir{fs: fs, dir: "/raft"}
	if err := errors.Join(fs.MkdirAll(h.dir, 0o700), h.syncDir("/"), h.write(identityName, []byte("x"))); err != nil {
		t.Fatal(err)
	}
	fs.ResetToSyncedState()
	if text, err := h.read(identityName); err != nil || string(text) != "x" {
		t.Errorf("the file holds %q, %v", text, err)
	}
}

// entryLog is a log that holds these entries.
type entryLog struct {
	dragonboat.ReadonlyLogReader
	entries []raftpb.Entry
}

func (l entryLog) Entries(low, high, _ uint64) ([]raftpb.Entry, error) {
	return l.entries[low-1 : high-1], nil
}

// TestLastCommittedCommand: the entry at the commit index is committed.
func TestLastCommittedCommand(t *testing.T) {
	log := entryLog{entries: []raftpb.Entry{{Index: 1, Cmd: []byte("a")}, {Index: 2, Cmd: []byte("b")}, {Index: 3, Cmd: []byte("c")}}}
	if known, behind, err := scanCommands(log, 1, 3, 2); known != 2 || len(behind) != 1 || behind[0].Index != 3 || err != nil {
		t.Errorf("committed up to %d, behind that %v, %v, want 2, and 3 behind it", known, behind, err)
	}
}
