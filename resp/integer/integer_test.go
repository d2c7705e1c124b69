package integer

import (
	"strconv"
	"testing"
)

func FuzzParse(f *testing.F) {
	for _, text := range []string{"", "-", "0", "-0", "00", "07", "-07", "+7", " 7", "7 ", "--7", "1_0", "/", ":", "7", "-7",
		"9223372036854775807", "9223372036854775808", "-9223372036854775808", "-9223372036854775809", "18446744073709551617"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		want, err := strconv.ParseInt(text, 10, 64)
		wantOK := err == nil && strconv.FormatInt(want, 10) == text
		if !wantOK {
			want = 0
		}
		if got, ok := Parse([]byte(text)); got != want || ok != wantOK {
			t.Errorf("Parse(%q) = %d, %t, want %d, %t", text, got, ok, want, wantOK)
		}
	})
}
