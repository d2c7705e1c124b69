package lua

import "math/bits"

// Texts makes tables of strings, such as the arguments of a script, and reuses the same memory in each run. To scripts, such a table is
// like any other. It costs them as much as a table to which the strings are appended.
//
// The zero Texts is ready for use. Each Texts makes one table in a run, which is valid until the run ends.
type Texts struct {
	table Table
	array [TextsMax]Value
	strs  [TextsMax]str
}

// Longer lists are made like the tables of scripts, since their memory would lie idle between runs.
const (
	TextsMax     = 16
	textBytesMax = 4 << 10 // of all strings
)

// Fill makes the table.
func (l *Texts) Fill(s *State, texts [][]byte) Value { return l.fill(s, texts, false) }

// FillGaps is Fill with False in the place of each text that is nil.
func (l *Texts) FillGaps(s *State, texts [][]byte) Value { return l.fill(s, texts, true) }

func (l *Texts) fill(s *State, texts [][]byte, gaps bool) Value {
	steps, size, strings := stepsNewTable, 0, 0
	for _, t := range texts {
		if t != nil || !gaps {
			steps += stepsNewString + len(t)/bytesPerStep
			size += len(t)
			strings++
		}
	}
	slots, growths := appendedTo(len(texts))
	steps += growths * stepsNewKey
	bytes := bytesTable + slots*bytesSlot + strings*bytesString + size
	if len(texts) > TextsMax || size > textBytesMax || !s.Ample(steps, bytes) {
		return s.appended(texts, gaps)
	}
	s.Charge(steps)
	s.Grow(bytes)
	s.serial++
	clear(l.array[:slots])
	l.table = Table{header: header{kind: KindTable}, serial: s.serial, owner: s, array: l.array[:slots:slots]}
	block := joined(texts, size)
	for i, t := range texts {
		if t == nil && gaps {
			l.array[i] = False
			continue
		}
		l.strs[i] = str{header: header{kind: KindString}, text: block[:len(t)]}
		l.array[i], block = l.strs[i].value(), block[len(t):]
	}
	return l.table.value()
}

// appendedTo returns how many slots the array of a table has after n elements were appended to it, and how often it grew.
func appendedTo(n int) (slots, growths int) {
	if n == 0 {
		return 0, 0
	}
	doubled := bits.Len(uint(n - 1))
	return 1 << doubled, 1 + doubled
}

// Ample reports whether a run can take so many steps and bytes before it reaches a limit, a pause or a count of its memory. If so, nobody
// can see in which order they are charged.
func (s *State) Ample(steps, bytes int) bool {
	return s.steps >= int64(steps) && s.room >= int64(bytes)
}

// NewList makes a table for n elements, none of which is nil. It costs as much as appending the elements to an empty table, but the two may
// reach a limit at different places. If limits must end a script at the same place in all versions of a program, call Ample first.
func (s *State) NewList(n int) *Table {
	slots, growths := appendedTo(n)
	s.Charge(stepsNewTable + growths*stepsNewKey)
	s.Grow(bytesTable + slots*bytesSlot)
	s.serial++
	return &Table{header: header{kind: KindTable}, serial: s.serial, owner: s, array: make([]Value, slots)}
}

// appended makes the table by appending one string after the other.
func (s *State) appended(texts [][]byte, gaps bool) Value {
	t := s.NewTable(0, 0)
	for i, text := range texts {
		if text == nil && gaps {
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
