// Package integer parses integers as strictly as Redis does: in requests, values, RDB files and
// directives. The results are part of the log's meaning, so they must never change.
package integer

import "math"

// digitsMax is the length of the longest int64. A uint64 holds any number with as many digits.
const digitsMax = 19

// Parse reads the form that strconv.AppendInt writes, and no other: no plus sign, no spaces, no
// leading zeros, and no "-0". It returns 0 and false for any other text.
func Parse(b []byte) (int64, bool) {
	isNegative := len(b) > 1 && b[0] == '-'
	digits := b
	if isNegative {
		digits = b[1:]
	}
	if len(digits) == 0 || len(digits) > digitsMax || digits[0] == '0' && len(b) > 1 {
		return 0, false
	}
	var n uint64
	for _, c := range digits {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = n*10 + uint64(c-'0')
	}
	switch {
	case isNegative && n <= math.MaxInt64+1:
		return -int64(n), true
	case n <= math.MaxInt64:
		return int64(n), true
	}
	return 0, false
}
