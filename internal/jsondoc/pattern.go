package jsondoc

import (
	"bytes"
	"errors"
	"regexp/syntax"
	"unicode/utf8"
)

// This file has the regular expressions of filters. Package regexp/syntax compiles them. Package
// regexp could also run them, but a match there cannot be stopped, and its cost is not known in
// advance: it is between one instruction for each character of the text, and all instructions.

// Limits and costs of regular expressions.
const (
	patternBytesMax     = 4096
	patternSizeMax      = 10_000 // instructions, with repetitions written out
	stepsPerPatternByte = 2000   // a class such as (?i)\pL is slow to parse
	stepsPerInstruction = 100    // to compile it
	stepsPerExecution   = 2      // of an instruction
)

// ErrPattern means that a regular expression exceeds a limit.
var ErrPattern = errors.New("jsondoc: regular expression is too large")

type pattern struct {
	quoted  []byte
	program *syntax.Prog // nil if the expression is invalid
	size    int

	// The state of run, which keeps its memory for the next text.
	position       int   // counts the characters of all texts
	visitedAt      []int // for each instruction, the last position at which it was executed
	ready, waiting []uint32
}

// patternsCachedMax is how many compiled expressions one selection keeps.
const patternsCachedMax = 8

// matches reports whether a String contains a match of a regular expression. As in Redis, an
// invalid expression matches nothing.
func (s *selector) matches(quoted, text []byte) bool {
	switch p := s.compile(quoted); {
	case p.program == nil:
		return false
	case !s.w.AsRelease4:
		return s.w.Scan(len(text)) && p.run(s.w, Unquote(text))
	default:
		uncounted := Work{Check: func(int, int) error { s.w.announce(0); return nil }}
		return s.w.charge((len(text)+stepsPerValue)*(1+p.size/4), 0) && p.run(&uncounted, Unquote(text))
	}
}

// run reports whether a text contains a match. It follows all alternatives together, one character
// at a time, and counts each instruction.
func (p *pattern) run(w *Work, text []byte) bool {
	isAnchored := p.program.StartCond()&syntax.EmptyBeginText != 0
	p.ready = append(p.ready[:0], uint32(p.program.Start))
	for previous := rune(-1); len(p.ready) > 0; {
		next, size := utf8.DecodeRune(text)
		if size == 0 {
			next = -1
		}
		matched, executed := p.advance(previous, next)
		if !w.charge(executed*stepsPerExecution, 0) || matched || size == 0 {
			return matched
		}
		if previous, text = next, text[size:]; !isAnchored {
			p.ready = append(p.ready, uint32(p.program.Start))
		}
	}
	return false
}

// advance executes the ready instructions between two characters. It leaves those ready that follow
// the second one.
func (p *pattern) advance(previous, next rune) (matched bool, executed int) {
	p.position++
	ready, waiting := p.ready, p.waiting[:0]
	for ; len(ready) > 0 && !matched; executed++ {
		at := ready[len(ready)-1]
		if ready = ready[:len(ready)-1]; p.visitedAt[at] == p.position {
			continue
		}
		p.visitedAt[at] = p.position
		switch inst := &p.program.Inst[at]; inst.Op {
		case syntax.InstMatch:
			matched = true
		case syntax.InstAlt, syntax.InstAltMatch:
			ready = append(ready, inst.Out, inst.Arg)
		case syntax.InstCapture, syntax.InstNop:
			ready = append(ready, inst.Out)
		case syntax.InstEmptyWidth:
			if syntax.EmptyOp(inst.Arg)&^syntax.EmptyOpContext(previous, next) == 0 {
				ready = append(ready, inst.Out)
			}
		default:
			if inst.MatchRune(next) {
				waiting = append(waiting, inst.Out)
			}
		}
	}
	p.ready, p.waiting = waiting, ready
	return matched, executed
}

func (s *selector) compile(quoted []byte) *pattern {
	s.w.Scan(len(quoted))
	for _, p := range s.patterns {
		if bytes.Equal(p.quoted, quoted) {
			return p
		}
	}
	p := &pattern{quoted: quoted}
	if len(quoted) > patternBytesMax {
		s.w.fail(ErrPattern)
	}
	if !s.w.charge(len(quoted)*stepsPerPatternByte, 0) {
		return p
	}
	if tree, err := syntax.Parse(string(Unquote(quoted)), syntax.Perl); err == nil {
		p.size = patternSize(tree)
		if p.size > patternSizeMax {
			s.w.fail(ErrPattern)
		}
		if s.w.charge(p.size*stepsPerInstruction, 0) {
			p.program, _ = syntax.Compile(tree.Simplify()) // it never fails
			p.visitedAt = make([]int, len(p.program.Inst))
		}
	}
	s.patterns = append(s.patterns[:min(len(s.patterns), patternsCachedMax-1)], p)
	return p
}

// patternSize estimates the instructions of an expression, up to just above patternSizeMax.
func patternSize(re *syntax.Regexp) int {
	size := 1
	if re.Op == syntax.OpLiteral {
		size = len(re.Rune)
	}
	for _, sub := range re.Sub {
		size += patternSize(sub)
	}
	if re.Op == syntax.OpRepeat {
		size *= max(re.Min, re.Max, 1)
	}
	return min(size, patternSizeMax+1)
}
