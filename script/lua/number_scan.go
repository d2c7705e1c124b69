package lua

import (
	"math"
	"strconv"
	"strings"
)

// ScanNumber reads the number at the beginning of a text, as C's strtod does. n is its length, or 0
// if there is none. Infinity, NaN and hexadecimal numbers count too.
func ScanNumber(s string) (f float64, n int) {
	at := 0
	if at < len(s) && (s[at] == '-' || s[at] == '+') {
		at++
	}
	if word := wordLen(s[at:]); word > 0 {
		n = at + word
		switch {
		case s[at]|0x20 == 'n':
			return math.NaN(), n
		case s[0] == '-':
			return math.Inf(-1), n
		}
		return math.Inf(1), n
	}
	hex := len(s) > at+1 && s[at] == '0' && s[at+1]|0x20 == 'x'
	if hex {
		if end := at + 2 + digitsLen(s[at+2:], isHexDigit, 'p'); end > at+2 {
			text := s[:end]
			if !strings.ContainsAny(text, "pP") {
				text += "p0" // Go needs an exponent in a hexadecimal number
			}
			f, _ = strconv.ParseFloat(text, 64)
			return f, end
		}
	}
	end := at + digitsLen(s[at:], isDigit, 'e')
	if end == at {
		return 0, 0
	}
	if end-at <= 15 { // usually an integer
		whole, i := 0, at
		for ; i < end && isDigit(s[i]); i++ {
			whole = 10*whole + int(s[i]-'0')
		}
		if i == end && (whole != 0 || at == 0) {
			if s[0] == '-' {
				whole = -whole
			}
			return float64(whole), end
		}
	}
	f, _ = strconv.ParseFloat(s[:end], 64) // too large gives infinity, as it should
	return f, end
}

// wordLen returns the length of inf, infinity or nan, in any case, or 0 for another text. A nan may
// be followed by letters in brackets.
func wordLen(s string) int {
	starts := func(word string) bool { return len(s) >= len(word) && strings.EqualFold(s[:len(word)], word) }
	switch {
	case len(s) == 0 || s[0]|0x20 != 'i' && s[0]|0x20 != 'n':
		return 0
	case starts("infinity"):
		return len("infinity")
	case starts("inf"):
		return len("inf")
	case !starts("nan"):
		return 0
	}
	if len(s) > 3 && s[3] == '(' {
		i := 4
		for i < len(s) && (isDigit(s[i]) || inClass(s[i], 'a') || s[i] == '_') {
			i++
		}
		if i < len(s) && s[i] == ')' {
			return i + 1
		}
	}
	return len("nan")
}

// digitsLen returns the length of a number without its sign: digits, with at most one point among
// them, and an exponent. It returns 0 if there is no digit.
func digitsLen(s string, digit func(byte) bool, exponent byte) int {
	at := 0
	digits := 0
	point := false
	for ; at < len(s); at++ {
		if digit(s[at]) {
			digits++
		} else if s[at] == '.' && !point {
			point = true
		} else {
			break
		}
	}
	if digits == 0 {
		return 0
	}
	if at < len(s) && s[at]|0x20 == exponent {
		e := at + 1
		if e < len(s) && (s[e] == '-' || s[e] == '+') {
			e++
		}
		if e < len(s) && isDigit(s[e]) {
			for at = e; at < len(s) && isDigit(s[at]); at++ {
			}
		}
	}
	return at
}

func isHexDigit(c byte) bool { return inClass(c, 'x') }
