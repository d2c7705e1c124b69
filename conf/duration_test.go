package conf

import "testing"

// TestLongestDurations: what does not fit 64 bits of milliseconds is refused, and does not wrap
// around.
func TestLongestDurations(t *testing.T) {
	for _, c := range []struct {
		text string
		want int64
		ok   bool
	}{
		{"9223372036854775807", 9223372036854775807, true},
		{"9223372036854775808", 0, false},
		{"9223372036854775s", 9223372036854775000, true},
		{"9223372036854776s", 0, false},
		{"106751991167d", 9223372036828800000, true},
		{"106751991168d", 0, false},
		{"18446744073709551617d", 0, false},
	} {
		if got, ok := parseDuration(c.text); got != c.want || ok != c.ok {
			t.Errorf("parseDuration(%q) = %d, %t; want %d, %t", c.text, got, ok, c.want, c.ok)
		}
	}
}
