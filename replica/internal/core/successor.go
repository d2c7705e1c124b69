package core

import (
	"cmp"
	"slices"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// candidate is a healthy voter that could succeed the leader.
type candidate struct {
	raftmsg.Report
	id, matchIndex uint64
	isReady        bool // it has caught up, so a transfer can start
}

// bestSuccessor is the rule by which a leader chooses among voters. It returns the zero candidate
// if there is none.
func bestSuccessor(candidates []candidate) candidate {
	if len(candidates) == 0 {
		return candidate{}
	}
	return slices.MinFunc(candidates, func(a, b candidate) int {
		return cmp.Or(
			trueFirst(!a.IsStopping, !b.IsStopping),
			trueFirst(!a.IsLoading, !b.IsLoading),
			trueFirst(!hasSlowerDisk(a.Report, b.Report), !hasSlowerDisk(b.Report, a.Report)), // it would hand over again
			trueFirst(a.isReady, b.isReady),
			cmp.Compare(b.matchIndex, a.matchIndex),
		)
	})
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}
