package number

import (
	"regexp"
	"strings"
	"testing"
)

// finiteNumber is the syntax of C's strtod, without infinity and NaN.
var finiteNumber = regexp.MustCompile(
	`(?i)^[ \t-\r]*[-+]?(0x([\da-f]+\.?[\da-f]*|\.[\da-f]+)(p[-+]?\d+)?|(\d+\.?\d*|\.\d+)(e[-+]?\d+)?)`)

// Both parsers are compared with the syntax, and with each other.
func TestAllShortTexts(t *testing.T) {
	check := func(text string) {
		want := finiteNumber.FindString(text)
		f, n, outOfRange := LeadingFloat([]byte(text))
		if n != len(want) {
			t.Fatalf("LeadingFloat(%q) reads %d bytes, want %d", text, n, len(want))
		}
		if outOfRange { // Parse has a wider range
			return
		}
		x, _, ok := Parse([]byte(text))
		if ok != (text != "" && strings.TrimSpace(want) == text) {
			t.Fatalf("Parse(%q) = %v, %v", text, x, ok)
		}
		if ok {
			if g, _ := x.Float64(); g != f {
				t.Fatalf("Parse(%q) = %v, and LeadingFloat = %v", text, g, f)
			}
		}
	}
	var extend func(text string)
	extend = func(text string) {
		if check(text); len(text) < 6 {
			for _, c := range "09.-exp" {
				extend(text + string(c))
			}
		}
	}
	extend("")
	for _, text := range []string{" +1.5e+1", "+1.5e+1", "+0x1.8p+1"} {
		for i := range len(text) {
			for c := range 256 {
				check(text[:i] + string([]byte{byte(c)}) + text[i+1:])
			}
		}
	}
}
