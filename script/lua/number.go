package lua

import (
	"math"
	"strconv"
	"strings"
)

// ToNumber converts a value as arithmetic does: strings that look like a number become one.
func ToNumber(v Value) (f float64, ok bool) {
	if v.isNumber() {
		return v.float(), true
	}
	if !v.isString() {
		return 0, false
	}
	return ParseNumber(v.str().text)
}

// ToText converts a value as concatenation does: numbers become strings.
func ToText(v Value) (s string, ok bool) {
	if v.isString() {
		return v.str().text, true
	}
	if !v.isNumber() {
		return "", false
	}
	return FormatNumber(v.float()), true
}

const blanks = " \t\n\v\f\r"

const digitsShown = 14 // of a number

// FormatNumber returns a number as tostring shows it, which is C's %.14g.
func FormatNumber(f float64) string {
	if i := int64(f); float64(i) == f && uint64(i-1) < 1e14-1 {
		return strconv.FormatInt(i, 10) // small integers need no allocation
	}
	var buf [32]byte
	return string(FormatFloat(buf[:0], f, digitsShown))
}

// ParseNumber reads a number as tonumber does: decimal or hexadecimal, with blanks around it.
func ParseNumber(s string) (f float64, ok bool) {
	f, n := ScanNumber(s)
	if n == 0 || n < len(s) { // retry without blanks and up to the first zero byte, as C does
		s = strings.Trim(cString(s), blanks)
		f, n = ScanNumber(s)
	}
	return f, n > 0 && n == len(s)
}

// ToInt converts a number like a C cast on x86-64: it rounds toward 0, and a number that does not
// fit becomes the lowest integer.
func ToInt(f float64) int {
	if f >= -1<<63 && f < 1<<63 {
		return int(f)
	}
	return math.MinInt
}
