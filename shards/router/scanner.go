package router

import (
	"bytes"
	"errors"
	"slices"
	"strconv"
)

const (
	// LongReplyMin is the size from which a reply changes its owner instead of being copied.
	LongReplyMin = 64 << 10
	// lengthMax is far above the length of any string or array, and keeps sums from overflowing.
	lengthMax = 1 << 40
)

var errMalformed = errors.New("the reply is not in Redis' protocol")

// Scanner finds the replies in a stream of RESP2 or RESP3. The zero value is ready for use.
type Scanner struct {
	buf []byte // the beginning of a reply
	cursor
}

// cursor is a position in a reply, so that no byte is scanned twice.
type cursor struct {
	offset     int // of the next line; beyond the input while a string is incomplete
	valuesLeft int
}

// Next takes input. If that completes a reply, it returns the reply and the input after it. A reply
// of LongReplyMin bytes or more belongs to the caller, and a shorter one may be part of the input.
func (s *Scanner) Next(input []byte) (reply, rest []byte, err error) {
	all, isBuffered := input, len(s.buf) > 0
	if isBuffered {
		if len(input) > cap(s.buf)-len(s.buf) { // append would copy a long reply five times
			s.buf = slices.Grow(s.buf, len(s.buf)+len(input))
		}
		s.buf = append(s.buf, input...)
		all = s.buf
	} else {
		s.cursor = cursor{valuesLeft: 1}
	}
	if isComplete, err := s.advance(all); !isComplete {
		if !isBuffered {
			s.buf = bytes.Clone(input)
		}
		return nil, nil, err
	}
	s.buf = nil
	if reply = all[:s.offset]; !isBuffered && len(reply) >= LongReplyMin {
		reply = bytes.Clone(reply)
	}
	return reply, input[len(input)-(len(all)-s.offset):], nil
}

// MemoryBytes returns the memory of an incomplete reply.
func (s *Scanner) MemoryBytes() int { return cap(s.buf) }

func (c *cursor) advance(b []byte) (isComplete bool, err error) {
	for c.valuesLeft > 0 && c.offset < len(b) {
		end := bytes.IndexByte(b[c.offset:], '\n')
		if end < 0 {
			return false, nil
		}
		if end < len("_\r") {
			return false, errMalformed
		}
		kind, digits := b[c.offset], b[c.offset+1:c.offset+end-1]
		c.offset, c.valuesLeft = c.offset+end+1, c.valuesLeft-1
		isString := kind == '$' || kind == '=' || kind == '!'
		if !isString && kind != '*' && kind != '~' && kind != '>' && kind != '%' {
			continue
		}
		switch n, err := strconv.ParseInt(string(digits), 10, 64); {
		case err != nil || max(n, int64(c.valuesLeft)) > lengthMax:
			return false, errMalformed
		case n < 0:
		case isString:
			c.offset += int(n) + len("\r\n")
		case kind == '%':
			c.valuesLeft += 2 * int(n)
		default:
			c.valuesLeft += int(n)
		}
	}
	return c.valuesLeft == 0 && c.offset <= len(b), nil
}

// lengthOf returns the length of the first reply in b, or 0 if there is none.
func lengthOf(b []byte) int {
	c := cursor{valuesLeft: 1}
	if isComplete, _ := c.advance(b); !isComplete {
		return 0
	}
	return c.offset
}

// SplitHeader returns the number in the first line of a reply, and the other lines.
func SplitHeader(reply []byte) (n int, rest []byte) {
	line, rest, _ := bytes.Cut(reply[1:], []byte("\r\n"))
	n, _ = strconv.Atoi(string(line))
	return n, rest
}

// Elements returns those of an array or a push message.
func Elements(reply []byte) (elements [][]byte) {
	_, rest := SplitHeader(reply)
	for n := lengthOf(rest); n > 0; n = lengthOf(rest) {
		elements, rest = append(elements, rest[:n]), rest[n:]
	}
	return elements
}
