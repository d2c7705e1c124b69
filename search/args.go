package search

import (
	"bytes"
	"math"
	"slices"
	"strconv"
	"strings"
)

// arguments reads the arguments of a command. After the first error it has no arguments left and
// returns zero values, so a parser checks err only once.
type arguments struct {
	rest [][]byte
	err  error

	isStored bool // they are a definition that was accepted before, so its paths need no check
}

// requestArgumentsOf counts the memory that the arguments of a request take when they are parsed.
// That does not include the conditions of queries and expressions.
func requestArgumentsOf(args [][]byte, account Account) *arguments {
	const bytesPerArgument, stepsPerArgument = 64, 20
	bytes := 0
	for _, arg := range args {
		bytes += bytesPerArgument + len(arg)
	}
	account.Reserve(bytes)
	account.Charge(len(args)*stepsPerArgument + bytes/bytesPerStep)
	return &arguments{rest: args}
}

func (a *arguments) more() bool { return len(a.rest) > 0 }

func (a *arguments) fail(err error) {
	if a.err == nil {
		a.rest, a.err = nil, err
	}
}

// peek returns the next argument in upper case, or "" at the end.
func (a *arguments) peek() string {
	if !a.more() {
		return ""
	}
	return upper(a.rest[0])
}

// upper converts the ASCII letters of a keyword. It cuts off long arguments, which are no keywords.
func upper(word []byte) string {
	const keywordMax = 100
	b := append([]byte(nil), word[:min(len(word), keywordMax)]...)
	for i, c := range b {
		if 'a' <= c && c <= 'z' {
			b[i] = c - 'a' + 'A'
		}
	}
	return string(b)
}

// accept consumes the next argument if it is that keyword.
func (a *arguments) accept(keyword string) bool {
	if a.peek() != keyword {
		return false
	}
	a.rest = a.rest[1:]
	return true
}

// hasKeyword reports whether one of the remaining arguments is that keyword.
func (a *arguments) hasKeyword(keyword string) bool {
	return slices.ContainsFunc(a.rest, func(arg []byte) bool { return bytes.EqualFold(arg, []byte(keyword)) })
}

// keyword consumes the next argument, and returns it in upper case.
func (a *arguments) keyword(option string) string { return upper([]byte(a.text(option))) }

// text consumes the next argument, which belongs to the named option.
func (a *arguments) text(option string) string {
	if !a.more() {
		a.fail(errorf("Bad arguments for %s: Expected an argument, but none provided", option))
		return ""
	}
	s := string(a.rest[0])
	a.rest = a.rest[1:]
	return s
}

func (a *arguments) integer(option string, lo, hi int) int {
	n, err := strconv.Atoi(a.text(option))
	switch {
	case err != nil:
		a.fail(errorf("Bad arguments for %s: Could not convert argument to expected type", option))
	case n < lo || n > hi:
		a.fail(errorf("Bad arguments for %s: Value is outside acceptable bounds", option))
	default:
		return n
	}
	return lo
}

func (a *arguments) number(option string, lo, hi float64) float64 {
	f, ok := parseNumber(a.text(option))
	switch {
	case !ok:
		a.fail(errorf("Bad arguments for %s: Could not convert argument to expected type", option))
	case f < lo || f > hi:
		a.fail(errorf("Bad arguments for %s: Value is outside acceptable bounds", option))
	}
	return f
}

// counted consumes a count and that many arguments, and calls read until it has consumed those.
func (a *arguments) counted(option string, read func(list *arguments)) {
	n := a.integer(option, 0, math.MaxInt32)
	if n > len(a.rest) {
		a.fail(errorf("Bad arguments for %s: Expected an argument, but none provided", option))
		return
	}
	list := &arguments{rest: a.rest[:n]}
	for a.rest = a.rest[n:]; list.more(); {
		read(list)
	}
	if list.err != nil {
		a.fail(list.err)
	}
}

// list consumes a count of at most limit, and that many arguments. The result is never nil.
func (a *arguments) list(option string, limit int) []string {
	list := []string{}
	a.counted(option, func(l *arguments) {
		if list = append(list, l.text(option)); len(list) > limit {
			l.fail(errorf("%s takes at most %d arguments", option, limit))
		}
	})
	return list
}

// parseNumber parses a decimal number or an infinity.
func parseNumber(s string) (float64, bool) {
	f, err := strconv.ParseFloat(s, 64)
	return f, err == nil && !math.IsNaN(f) && !strings.ContainsAny(s, "_xX")
}

// formatNumber formats a computed number as Redis does: an integer in full, others with 12 digits.
func formatNumber(f float64) string {
	switch {
	case math.IsNaN(f):
		return "nan"
	case math.IsInf(f, 1):
		return "inf"
	case math.IsInf(f, -1):
		return "-inf"
	case f == math.Trunc(f) && math.Abs(f) < 1<<63:
		return strconv.FormatInt(int64(f), 10)
	}
	return strconv.FormatFloat(f, 'g', 12, 64)
}
