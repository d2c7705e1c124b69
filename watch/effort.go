package watch

import "github.com/redoubt-db/redoubt/internal/glob"

// Matching a key may take the product of its length and the pattern's. So a read of the log has a number of steps for its patterns, and
// each key adds what an ordinary pattern needs for it. The read fails when none are left, since a change must never be passed over.
const (
	effortSteps       = 50_000_000
	effortStepsOfKey  = 256
	effortStepsOfByte = 16
	effortNamesFree   = 100 // each further name takes a step for each change
)

// effort is what one read of the log has taken, for all its names.
type effort struct {
	steps int64 // beyond those that the keys have added
	bytes int   // of the entries that were found
}

// matches reports whether a key matches a pattern. The answer means nothing if the effort is spent afterwards.
func (e *effort) matches(pattern, key []byte) bool {
	if e.spent() {
		return false
	}
	matches, left := glob.MatchWithin(pattern, key, effortSteps-e.steps+effortStepsOfKey+effortStepsOfByte*int64(len(key)))
	e.steps = max(effortSteps-left, 0)
	return matches
}

// look counts that so many names look at so many changes.
func (e *effort) look(names, changes int) {
	e.steps += int64(max(names-effortNamesFree, 0)) * int64(changes)
}

func (e *effort) spent() bool { return e.steps > effortSteps }
