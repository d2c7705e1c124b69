package lua

import "math/bits"

// StringList creates tables of strings, such as the arguments of a script, and reuses the same
// memory in each run. To scripts, such a table is like any other, and it costs as much as a table
// to which the strings are appended.
//
// The zero StringList is ready for use. Each StringList creates one table per run, which is valid
// until the run ends.
type StringList struct {
	table         Table
	array         [StringListMax]Value
	stringObjects [StringListMax]stringObject
}

// Longer lists are allocated like any other table, because their memory would be unused between
// runs.
const (
	StringListMax = 16
	textBytesMax  = 4 << 10 // of all strings
)

// Fill makes the table.
func (l *StringList) Fill(s *State, texts [][]byte) Value { return l.fill(s, texts, false) }

// FillWithNulls is Fill with False for each text that is nil.
func (l *StringList) FillWithNulls(s *State, texts [][]byte) Value { return l.fill(s, texts, true) }

func (l *StringList) fill(s *State, texts [][]byte, nulls bool) Value {
	steps := stepsNewTable
	size := 0
	strings := 0
	for _, t := range texts {
		if t != nil || !nulls {
			steps += stepsNewString + len(t)/bytesPerStep
			size += len(t)
			strings++
		}
	}
	slots, growths := growthAfterAppends(len(texts))
	steps += growths * stepsNewKey
	bytes := bytesTable + slots*bytesSlot + strings*bytesString + size
	if len(texts) > StringListMax || size > textBytesMax || !s.HasHeadroom(steps, bytes) {
		return s.listByAppending(texts, nulls)
	}
	s.Charge(steps)
	s.Grow(bytes)
	s.lastObjectID++
	clear(l.array[:slots])
	l.table = Table{objectHeader: objectHeader{kind: KindTable}, objectID: s.lastObjectID, chargedState: s,
		arrayPart: l.array[:slots:slots]}
	block := joined(texts, size)
	for i, t := range texts {
		if t == nil && nulls {
			l.array[i] = False
			continue
		}
		l.stringObjects[i] = stringObject{objectHeader: objectHeader{kind: KindString}, text: block[:len(t)]}
		l.array[i], block = l.stringObjects[i].value(), block[len(t):]
	}
	return l.table.value()
}

// growthAfterAppends returns how many slots the array of a table has after n elements were appended
// to it, and how often it grew.
func growthAfterAppends(n int) (slots, growths int) {
	if n == 0 {
		return 0, 0
	}
	doubled := bits.Len(uint(n - 1))
	return 1 << doubled, 1 + doubled
}

// HasHeadroom reports whether a run can use the given steps and bytes without reaching a limit, a
// pause or a memory count. If so, the order in which they are charged cannot be observed.
func (s *State) HasHeadroom(steps, bytes int) bool {
	return s.stepsUntilPause >= int64(steps) && s.bytesUntilRecount >= int64(bytes)
}

// NewList creates a table for n elements, none of which is nil. It costs as much as appending the
// elements to an empty table, but the two may reach a limit at different points. If limits must
// abort a script at the same point in all versions of a program, call HasHeadroom first.
func (s *State) NewList(n int) *Table {
	slots, growths := growthAfterAppends(n)
	s.Charge(stepsNewTable + growths*stepsNewKey)
	s.Grow(bytesTable + slots*bytesSlot)
	s.lastObjectID++
	return &Table{objectHeader: objectHeader{kind: KindTable}, objectID: s.lastObjectID, chargedState: s, arrayPart: make([]Value, slots)}
}

// listByAppending makes the table by appending one string after the other.
func (s *State) listByAppending(texts [][]byte, nulls bool) Value {
	t := s.NewTable(0, 0)
	for i, text := range texts {
		if text == nil && nulls {
			t.SetInt(i+1, False)
		} else {
			t.SetInt(i+1, s.NewCopy(text))
		}
	}
	return t.Value()
}

// joined returns all texts in one string, which takes a single allocation.
func joined(texts [][]byte, size int) string {
	if len(texts) == 1 {
		return string(texts[0])
	}
	b := make([]byte, 0, size)
	for _, t := range texts {
		b = append(b, t...)
	}
	return textOf(b)
}
