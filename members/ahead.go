package members

import (
	"errors"
	"path/filepath"

	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/members/internal/lifecycle"
	"github.com/redoubt-db/redoubt/replica"
)

// A member is ahead if it has applied entries that its leader lacks, because the voters' disks were
// rolled back. It marks its directory and restarts, and lifecycle.Decide says what follows.

var errAhead = errors.New("this member has applied entries that its leader lacks")

// MarkAhead records in a data directory that its member is ahead. It takes no lock, since Raft may
// call it.
func MarkAhead(dir string) error {
	id, _, err := replica.ReadIdentity(filepath.Join(dir, datadir.Raft))
	if err != nil {
		return err
	}
	return datadir.MarkAhead(dir, id.NodeID)
}

// confirmDiscard takes a local member's decision to delete its copy, and returns what the member
// does.
func (l *Lifecycle) confirmDiscard(d lifecycle.Decision, self *lifecycle.Report) lifecycle.Decision {
	if hasRemovedLocal(l.hellos[d.Via].SharedDirectives, self.NodeID) {
		return lifecycle.Decision{Action: lifecycle.Refuse, Reason: lifecycle.RemovedReason}
	}
	err := l.checkDiscard(d.Via, self)
	if err == errAhead {
		d.Action, d.Reason = lifecycle.Restart, err.Error()
		if !l.g.Running() { // its next decision sees the mark
			d.Action = lifecycle.Wait
		}
		err = MarkAhead(l.g.DataDir)
	}
	if err != nil {
		directive := l.g.Conf.View().JoinLogin().PasswordDirective
		d.Action, d.Reason = lifecycle.Wait, d.Reason+", but it could not join again, which needs a valid "+directive+": "+err.Error()
	}
	return d
}

// checkDiscard returns nil if a local member may delete its copy to join the leader at a contact.
// A leader that was rolled back to before this member joined sends it nothing, so Raft cannot
// notice that case.
func (l *Lifecycle) checkDiscard(contact string, self *lifecycle.Report) error {
	g, leader := l.g, l.hellos[contact]
	if err := l.takeTicket(contact, leader); err != nil {
		return err
	}
	if err := l.commitThrough(contact, leader); err != nil || leader.GroupID != self.GroupID {
		return err
	}
	if g.keys.isRolledBack(leader) { // however many entries the leader has applied since
		return errAhead
	}
	var applied uint64
	if g.Running() {
		applied = g.replica.Applied()
	} else if !self.Resumes { // a cache would delete its copy either way
		applied = replica.ReadCommitIndex(filepath.Join(g.DataDir, datadir.Raft))
	}
	if applied == 0 {
		return nil
	}
	// The leader has now applied every entry that its group had committed before.
	now, err := g.requestHello(g.ctx, leader.member(leader.NodeID).ClientAddress, "RAFT", "HELLO")
	if err == nil && now.RunID == leader.RunID && now.AppliedIndex < applied {
		return errAhead
	}
	return err
}
