package conf

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// DatabaseLimit is one pair of database-maxmemory.
type DatabaseLimit struct {
	Database uint32
	Bytes    int64 // positive
}

var errLimitPairs = errors.New("argument must be pairs of a database number and a size, such as \"2 8mb 3 32mb\"")

// DatabaseLimits reads database-maxmemory, in the order of the databases.
func (v *View) DatabaseLimits() []DatabaseLimit {
	limits, _ := readDatabaseLimits(strings.Fields(v.String("database-maxmemory"))) // it was validated
	return limits
}

func parseDatabaseSizes(words []string) (directiveValue, error) {
	limits, err := readDatabaseLimits(strings.Fields(strings.Join(words, " ")))
	var shown []string
	for _, limit := range limits {
		shown = append(shown, fmt.Sprint(limit.Database, limit.Bytes))
	}
	return directiveValue{canonicalText: strings.Join(shown, " ")}, err
}

// readDatabaseLimits leaves out the pairs with the size 0, which sets no limit.
func readDatabaseLimits(words []string) (limits []DatabaseLimit, err error) {
	if len(words)%2 != 0 {
		return nil, errLimitPairs
	}
	for pair := range slices.Chunk(words, 2) {
		db, err := strconv.ParseUint(pair[0], 10, 31)
		if err != nil {
			return nil, fmt.Errorf("%.40q is not a database number: %w", pair[0], errLimitPairs)
		}
		bytes, ok := parseExactSize(pair[1])
		if !ok {
			return nil, fmt.Errorf("the limit of database %d must be a size such as 32mb, not %.40q", db, pair[1])
		}
		limits = append(limits, DatabaseLimit{uint32(db), bytes})
	}
	slices.SortFunc(limits, func(a, b DatabaseLimit) int { return cmp.Compare(a.Database, b.Database) })
	for i := 1; i < len(limits); i++ {
		if limits[i].Database == limits[i-1].Database {
			return nil, fmt.Errorf("database %d is named twice", limits[i].Database)
		}
	}
	return slices.DeleteFunc(limits, func(l DatabaseLimit) bool { return l.Bytes == 0 }), nil
}

// parseExactSize is parseMemory without the leniency of Redis, which reads "mb" as 0 and lets a
// large number wrap around.
func parseExactSize(text string) (bytes int64, ok bool) {
	suffix := strings.TrimLeft(text, "0123456789")
	number, err := strconv.ParseUint(strings.TrimSuffix(text, suffix), 10, 63)
	unit, ok := memoryUnit(suffix)
	if err != nil || !ok || number > math.MaxInt64/unit {
		return 0, false
	}
	return int64(number * unit), true
}

// checkLimitedDatabases returns an error if database-maxmemory names a database that does not
// exist.
func (v *View) checkLimitedDatabases() error {
	limits, count := v.DatabaseLimits(), v.Int("databases")
	if n := len(limits); n > 0 && int64(limits[n-1].Database) >= count {
		return fmt.Errorf("database %d is out of range, since databases is %d", limits[n-1].Database, count)
	}
	return nil
}
