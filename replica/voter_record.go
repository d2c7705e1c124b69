package replica

import (
	"cmp"
	"slices"

	"github.com/redoubt-db/redoubt/replica/internal/core"
	"github.com/redoubt-db/redoubt/replica/internal/raftlog"
)

// A majority of the voters may resume a group without the others: see package members. It must then
// know the current voters, although its members may have lost the entries that changed them. So a
// member that may lose entries writes the voters to a file before it acknowledges such a change.

// VoterRecord names the voters as of the most complete log that a member has had.
type VoterRecord = raftlog.VoterRecord

// voterReadsMax bounds the attempts to read a log that is being trimmed.
const voterReadsMax = 3

// loadVoters is called before the core starts. A member that has lost entries under release 0.14.0
// has no record until it has recovered.
func (r *Replica) loadVoters() error {
	r.voters.Store(new(r.raftLog.ReadVoters()))
	if r.opts.IsOffline {
		return nil
	}
	return r.updateVoters()
}

// recordVoters is called after an update is saved, and before the core learns of that.
func (r *Replica) recordVoters(u *raftlog.Update) error {
	if r.hasCurrentVoters && u.Snapshot == nil && !slices.ContainsFunc(u.Entries, core.MayChangeVoters) {
		return nil
	}
	return r.updateVoters()
}

func (r *Replica) updateVoters() (err error) {
	old := r.voters.Load()
	var next VoterRecord
	next.Term, next.Index = endOf(r.raftLog.Summary())
	isRecovering := r.raftLog.LostTerm() > 0 && next.Term <= r.raftLog.LostTerm()
	if isRecovering && (len(old.Sets) == 0 || cmp.Or(cmp.Compare(next.Term, old.Term), cmp.Compare(next.Index, old.Index)) < 0) {
		return nil
	}
	for range voterReadsMax {
		next.Sets, err = core.VoterSets(r.raftLog)
		if err == nil {
			break
		}
	}
	r.hasCurrentVoters = err == nil && len(next.Sets) <= 1 // otherwise any update may commit the change
	if err == nil && slices.EqualFunc(next.Sets, old.Sets, slices.Equal) {
		return nil
	}
	isNewSingleNode := len(old.Sets) == 0 && len(next.Sets) == 1 && slices.Equal(next.Sets[0], []uint64{r.ID()})
	switch {
	case err != nil:
	case isNewSingleNode:
		return nil
	case r.opts.DeferSyncs || r.opts.InMemory || isRecovering:
		err = r.raftLog.WriteVoters(next)
	default:
		err = r.raftLog.RemoveVoters()
	}
	if err != nil { // a full disk must not cost a member its keys
		r.log.Warn("The voters were not recorded, so after a crash this member resumes its group only with all others", "err", err)
		next = VoterRecord{}
		err = r.raftLog.RemoveVoters()
	}
	r.voters.Store(&next)
	return err
}

// Isolate cuts this member off from its group, as a partition does, or ends that. No message leaves
// after it has returned.
func (r *Replica) Isolate(isIsolated bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isIsolated.Store(isIsolated)
}
