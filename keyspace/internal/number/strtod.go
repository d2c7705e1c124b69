package number

import (
	"bytes"
	"math"
	"math/big"
	"strconv"
	"strings"
)

func isSpace(c byte) bool { return c == ' ' || '\t' <= c && c <= '\r' }

// LeadingFloat reads a number from the start of b like C's strtod. It returns the number of bytes
// read, or 0 if there is no number. outOfRange means that the number was too large and became
// infinite, or too small and became zero.
func LeadingFloat(b []byte) (f float64, n int, outOfRange bool) {
	start := 0
	for start < len(b) && isSpace(b[start]) {
		start++
	}
	i := start
	if i < len(b) && (b[i] == '-' || b[i] == '+') {
		i++
	}
	for _, word := range []string{"infinity", "inf", "nan"} {
		if len(b)-i >= len(word) && bytes.EqualFold(b[i:i+len(word)], []byte(word)) {
			f, _ = strconv.ParseFloat(string(b[start:i])+word[:3], 64)
			if word == "nan" {
				f = math.NaN()
			}
			return f, i + len(word), false
		}
	}
	end, digits, hex := numberEnd(b, i)
	if end == i {
		return 0, 0, false
	}
	text := string(b[start:end])
	if hex && !bytes.ContainsAny(b[start:end], "pP") {
		text += "p0"
	}
	f = parseNumber(text)
	return f, end, math.IsInf(f, 0) || f == 0 && len(bytes.Trim(digits, "0.")) > 0
}

// parseNumber is strconv.ParseFloat for a text that is known to be a number. Near the ends of the
// range strconv takes 30 us, while big.Rat gives the same result in a tenth of the time.
func parseNumber(text string) float64 {
	const exponentMin, exponentMax, textMax = 290, 400, 100
	if at := strings.IndexAny(text, "eExX"); at > 0 && len(text) <= textMax && text[at]|0x20 == 'e' {
		var exact big.Rat
		if e, err := strconv.Atoi(strings.TrimLeft(text[at+1:], "+-")); err == nil && exponentMin <= e && e <= exponentMax {
			if _, ok := exact.SetString(text); ok && exact.Sign() != 0 {
				f, _ := exact.Float64()
				return f
			}
		}
	}
	f, _ := strconv.ParseFloat(text, 64) // too large gives infinity
	return f
}

// numberEnd returns the end of the number at i, which must have no sign, and its digits without
// prefix and exponent.
func numberEnd(b []byte, i int) (end int, digits []byte, hex bool) {
	if len(b)-i > 2 && b[i] == '0' && (b[i+1] == 'x' || b[i+1] == 'X') {
		if end = digitsEnd(b, i+2, isHexDigit); end > i+2 {
			return exponentEnd(b, end, 'p'), b[i+2 : end], true
		}
		return i + 1, nil, false // "0x" without digits is a zero followed by something else
	}
	if end = digitsEnd(b, i, isDigit); end == i {
		return i, nil, false
	}
	return exponentEnd(b, end, 'e'), b[i:end], false
}

// digitsEnd returns the end of digits with at most one point among them, or i if there is no digit.
func digitsEnd(b []byte, i int, isDigit func(byte) bool) int {
	from, points := i, 0
	for ; i < len(b) && (isDigit(b[i]) || b[i] == '.' && points == 0); i++ {
		if b[i] == '.' {
			points++
		}
	}
	if i-from == points {
		return from
	}
	return i
}

// exponentEnd returns the end of the exponent at i, or i if there is none.
func exponentEnd(b []byte, i int, mark byte) int {
	j := i
	if j == len(b) || b[j]|0x20 != mark {
		return i
	}
	j++
	if j < len(b) && (b[j] == '-' || b[j] == '+') {
		j++
	}
	from := j
	for j < len(b) && isDigit(b[j]) {
		j++
	}
	if j == from {
		return i
	}
	return j
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

func isHexDigit(c byte) bool { return isDigit(c) || 'a' <= c|0x20 && c|0x20 <= 'f' }
