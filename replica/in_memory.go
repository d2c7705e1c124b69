package replica

import (
	"fmt"

	"github.com/redoubt-db/redoubt/replica/internal/core"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// With Options.InMemory, every startup opens the log and the machine on disk, and then moves them
// to memory. After a process in memory, that log is empty, and its member is one that has lost
// entries: see core's lostEntriesGuard. So a directory changes to this mode and back by a restart.

// Forgetful is implemented by machines that can be in memory. They keep a part of their state on
// disk, which is a placeholder after a restart.
type Forgetful interface {
	// LoadKeyless replaces the state by the placeholder, and returns the index of its last change.
	// It returns 0 if there is none. The first Apply afterward begins with an empty state.
	LoadKeyless() (savedIndex uint64, err error)
	// SaveKeyless writes the placeholder if the machine is in memory, and otherwise removes it.
	SaveKeyless() error
	// RemoveFromDisk deletes the state that Open has copied to memory.
	RemoveFromDisk() error
}

// loadKeyless is called when the log is open.
func (r *Replica) loadKeyless() (err error) {
	machine, ok := r.opts.Machine.(Forgetful)
	if !ok || r.raftLog.Summary().LastIndex > 0 {
		return nil
	}
	if r.savedIndex, err = machine.LoadKeyless(); r.savedIndex > 0 {
		r.machineIndex = 0
	}
	return err
}

// moveToMemory is called when the machine has the state of the log's snapshot, or a later one.
func (r *Replica) moveToMemory() error {
	machine, ok := r.opts.Machine.(Forgetful)
	s := r.raftLog.Summary()
	if ok && s.LastIndex > 0 {
		if err := machine.SaveKeyless(); err != nil {
			return err
		}
	}
	if !r.opts.InMemory {
		return nil
	}
	base := s.Snapshot
	if index := r.machineIndex; index > base.Index && index <= s.LastIndex {
		members, err := core.MembershipAt(r.raftLog, index)
		if err != nil {
			return err
		}
		base = raftmsg.Snapshot{Index: index, Term: s.Terms.At(index), MachineIndex: index, Members: members}
	}
	moved, err := r.raftLog.MoveToMemory(base)
	if err != nil {
		return fmt.Errorf("replica: move the log to memory: %w", err)
	}
	r.raftLog = moved
	return machine.RemoveFromDisk()
}
