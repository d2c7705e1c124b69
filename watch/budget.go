package watch

import "github.com/redoubt-db/redoubt/internal/glob"

// Matching a key may take the product of its length and the pattern's. So a read of the change feed
// has a budget of steps for its patterns, and each key adds what an ordinary pattern needs for it.
// The read fails when the budget is exhausted, since a change must never be skipped.
const (
	budgetSteps        = 50_000_000
	budgetStepsPerKey  = 256
	budgetStepsPerByte = 16
	budgetFreeNames    = 100 // each further name takes a step for each change
)

// feedReadUsage is what one read of the change feed has used, for all its names.
type feedReadUsage struct {
	extraSteps int64 // beyond those that the keys have added
	entryBytes int   // size of the entries that were found
}

// matches reports whether a key matches a pattern. The result is meaningless if the budget is
// exhausted afterwards.
func (u *feedReadUsage) matches(pattern, key []byte) bool {
	if u.exhausted() {
		return false
	}
	matches, left := glob.MatchWithin(pattern, key, budgetSteps-u.extraSteps+budgetStepsPerKey+budgetStepsPerByte*int64(len(key)))
	u.extraSteps = max(budgetSteps-left, 0)
	return matches
}

// chargeNames charges for comparing a number of names with a number of changes.
func (u *feedReadUsage) chargeNames(names, changes int) {
	u.extraSteps += int64(max(names-budgetFreeNames, 0)) * int64(changes)
}

func (u *feedReadUsage) exhausted() bool { return u.extraSteps > budgetSteps }
