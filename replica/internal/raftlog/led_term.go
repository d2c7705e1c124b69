package raftlog

import "fmt"

// ledTermName is a file that a leader leaves at a clean stop. It says that the log has every entry
// of its last term, which no other member can know.
//
// The file names the end of the log, and counts only for a log that ends there. So it is never
// removed, and is void after later entries, a salvage, or an inconsistent copy of the directory.
const ledTermName = "led-term"

const ledTermFormat = "term %d\nlast-index %d\n"

// RecordLedTerm is called after Close has succeeded, if the log has every entry of a term. It does
// nothing unless the log ends in that term.
func (l *Log) RecordLedTerm(term uint64) error {
	lastTerm, text := l.describeEnd()
	if term == 0 || term != lastTerm {
		return nil
	}
	return l.replaceFile(ledTermName, text)
}

// LedTerm returns the term of RecordLedTerm if the log still ends where it did then, and else 0.
func (l *Log) LedTerm() uint64 {
	lastTerm, text := l.describeEnd()
	if recorded, err := l.readSmallFile(ledTermName); err != nil || recorded != text {
		return 0
	}
	return lastTerm
}

func (l *Log) describeEnd() (term uint64, text string) {
	s := l.Summary()
	term, index := s.Snapshot.Term, s.Snapshot.Index
	if s.LastIndex > index {
		term, index = s.Terms.At(s.LastIndex), s.LastIndex
	}
	return term, fmt.Sprintf(ledTermFormat, term, index)
}
