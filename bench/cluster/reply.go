package main

import (
	"bytes"
	"errors"
	"fmt"
)

const bufferBytes = 4096 // for a client's replies; holds two, one of them with a value

// parsedReply is the part of a reply that a generator needs.
type parsedReply struct {
	refused error // an error reply
	missing bool  // nil
	number  int64 // an integer
}

// parseReply parses the first reply in b and returns its length, or 0 if it is incomplete. It knows
// only the kinds of replies to SET, GET and WAIT, and keeps no reference to b. test/wire reads all
// kinds, but allocates memory.
func parseReply(b []byte) (a parsedReply, size int, err error) {
	if len(b) == 0 {
		return a, 0, nil
	}
	end := bytes.IndexByte(b, '\n')
	if end < 0 {
		return a, 0, nil
	}
	if end < 2 || b[end-1] != '\r' {
		return a, 0, malformed(b)
	}
	line := b[1 : end-1]
	switch b[0] {
	case '+':
		return a, end + 1, nil
	case '-':
		a.refused = errors.New(string(line))
		return a, end + 1, nil
	case ':':
		n, ok := number(line)
		if a.number = n; !ok {
			return a, 0, malformed(b)
		}
		return a, end + 1, nil
	case '_':
		a.missing = true
		return a, end + 1, nil
	case '$':
		return bulk(b, line, end+1)
	}
	return a, 0, malformed(b)
}

func bulk(b, line []byte, from int) (a parsedReply, size int, err error) {
	n, ok := number(line)
	if !ok || n < -1 || n > int64(bufferBytes) {
		return a, 0, malformed(b)
	}
	if n < 0 {
		a.missing = true
		return a, from, nil
	}
	if size = from + int(n) + 2; size > len(b) {
		return a, 0, nil
	}
	if b[size-2] != '\r' || b[size-1] != '\n' {
		return a, 0, malformed(b)
	}
	return a, size, nil
}

func malformed(b []byte) error { return fmt.Errorf("no reply: %.40q", b) }

// number reads digits with or without a minus. strconv needs a string.
func number(text []byte) (n int64, ok bool) {
	const digits = 18 // so many digits always fit
	digit, minus := bytes.CutPrefix(text, []byte("-"))
	if len(digit) == 0 || len(digit) > digits {
		return 0, false
	}
	for _, c := range digit {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = 10*n + int64(c-'0')
	}
	if minus {
		n = -n
	}
	return n, true
}
