package keyspace

import (
	"strconv"
	"testing"
)

// FuzzParseInt: a number that was read is written in the same way.
func FuzzParseInt(f *testing.F) {
	for _, s := range []string{"0", "-0", "01", "-9223372036854775808", "9223372036854775808", " 1", "+1", ""} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		n, ok := ParseInt(b)
		if ok != isInt(b) {
			t.Fatalf("ParseInt(%q) = %d, %t", b, n, ok)
		}
	})
}

// isInt uses the standard library to check whether b is an integer in the form that Redis writes.
func isInt(b []byte) bool {
	n, err := strconv.ParseInt(string(b), 10, 64)
	return err == nil && strconv.FormatInt(n, 10) == string(b)
}
