package command

import (
	"math"

	"github.com/redoubt-db/redoubt/keyspace"
)

// parseFloat accepts what Redis' getDoubleFromObject accepts: strtod must consume the whole
// argument, and leading space, NaN, overflow and underflow to zero are errors.
func parseFloat(b []byte) (float64, bool) {
	if len(b) == 0 || b[0] == ' ' || '\t' <= b[0] && b[0] <= '\r' {
		return 0, false
	}
	f, n, outside := keyspace.LeadingFloat(b)
	if n != len(b) || math.IsNaN(f) || outside {
		return 0, false
	}
	return f, true
}
