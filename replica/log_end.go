package replica

import (
	"github.com/redoubt-db/redoubt/replica/internal/core"
	"github.com/redoubt-db/redoubt/replica/internal/raftlog"
)

// LogEnd describes the last saved entry of a member's log.
type LogEnd struct {
	Term, Index uint64
	LostTerm    uint64   // the last term of which a power loss may have taken entries, or 0
	LedTerm     uint64   // the last term that this member has led, if it has all its entries; or 0
	SavedIndex  uint64   // not 0 while it recovers from a restart in memory: see Forgetful.LoadKeyless
	Voters      []uint64 // if the whole log were committed

	UncommittedEntries uint64 // up to Index, as far as this member knows

	VoterRecord VoterRecord
}

// ReadLogEnd returns the end of the log, and whether all of it that is known to be committed is
// applied. It fills in Voters only on request, since that reads from the disk.
func ReadLogEnd(r *Replica, withVoters bool) (end LogEnd, isApplied bool) {
	r.mu.Lock()
	status := r.core.Status()
	r.mu.Unlock()
	end = LogEnd{LostTerm: r.raftLog.LostTerm(), LedTerm: status.LedTerm, VoterRecord: *r.voters.Load()}
	end.Term, end.Index = endOf(r.raftLog.Summary())
	end.UncommittedEntries = end.Index - min(end.Index, status.CommitIndex)
	if end.Term <= end.LostTerm {
		end.SavedIndex = r.savedIndex
	}
	if withVoters {
		members, err := core.MembershipAt(r.raftLog, end.Index)
		if err != nil { // the log is being trimmed
			return end, false
		}
		end.Voters = members.Voters
	}
	return end, status.AppliedIndex >= status.CommitIndex
}

func endOf(s raftlog.Summary) (term, index uint64) {
	if s.LastIndex > s.Snapshot.Index {
		return s.Terms.At(s.LastIndex), s.LastIndex
	}
	return s.Snapshot.Term, s.Snapshot.Index
}
