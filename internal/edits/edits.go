// Package edits decides which lines of a node's files a startup applies to the whole group.
//
// A file is ambiguous. It may be years old, and must then not undo commands at each restart. But an
// operator who has just edited it means it. So each node records what it last read from its files
// or wrote to them, and the group remembers the edits of each line. A value that the group has had
// as an edit before is either a rollback or a copy that arrives late. It is a rollback only if this
// node's file has had the last edit:
//
//	member 1: A -> B             applied, and now the last edit
//	member 2: A -> B             not applied again
//	member 1: B -> C             applied
//	member 3: A -> B             not applied: this file has not had C, so B may be an old copy
//	member 1: C -> B             applied
package edits

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
)

// Missing is the value of a line that does not exist. One that exists may be empty.
const Missing = "\x00"

// Unknown is the Original of a line that the node may have changed.
const Unknown = "\x00unknown"

// Line is what a node remembers about a directive or a user.
type Line struct {
	Value    string // what the node last read or wrote
	Original string // the operator's value; it differs from Value after the node has written another
	HadEdit  string // the ID of the newest of the group's edits that the line has had
}

// Record has a node's lines by their names.
type Record map[string]Line

// Line also returns the lines that the record lacks.
func (r Record) Line(name string) Line {
	if line, ok := r[name]; ok {
		return line
	}
	return Line{Value: Missing, Original: Missing}
}

// Edit is an edit that the group has had. ID tells two edits with the same value apart.
type Edit struct{ ID, Digest string }

// Digest returns a short hash, which does not reveal the value.
func Digest(value string) string {
	sum := sha256.Sum256([]byte(value))
	return hex.EncodeToString(sum[:8])
}

// Comparison has what a node last read, what it reads now, and what the group knows about that.
type Comparison struct {
	Last       Record
	Now        map[string]string
	IsReplaced bool              // another file has taken the place of the one that the node wrote
	History    map[string][]Edit // oldest first
	Defaults   map[string]string // what missing lines stand for
}

// Value returns what the files ask for now.
func (c Comparison) Value(name string) string {
	if standard, ok := c.Defaults[name]; ok && c.line(name) == Missing {
		return standard
	}
	return c.line(name)
}

// Before returns the line that the operator has changed.
func (c Comparison) Before(name string) string {
	last := c.Last.Line(name)
	if c.IsReplaced && last.Original != Missing {
		return last.Original
	}
	return last.Value
}

// Changed returns the sorted names of the lines that differ from the record.
func (c Comparison) Changed() []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(c.Now)), maps.Keys(c.Last))
	names = slices.DeleteFunc(names, func(name string) bool { return c.line(name) == c.Last.Line(name).Value })
	slices.Sort(names)
	return slices.Compact(names)
}

// IsEdited reports whether an operator has added, changed or removed a line.
func (c Comparison) IsEdited(name string) bool {
	now, last := c.line(name), c.Last.Line(name)
	return now != last.Value && !(c.IsReplaced && (now == last.Original || last.Original == Unknown))
}

// WasEdit reports whether the group has had the line's value as an edit.
func (c Comparison) WasEdit(name string) bool {
	digest := Digest(c.Value(name))
	return slices.ContainsFunc(c.History[name], func(e Edit) bool { return e.Digest == digest })
}

// IsNew reports whether a line is an edit that the group has yet to apply.
func (c Comparison) IsNew(name string) bool {
	history := c.History[name]
	return c.IsEdited(name) && (!c.WasEdit(name) || c.Last.Line(name).HadEdit == history[len(history)-1].ID)
}

// Read returns the record after the node has read the named lines.
func (c Comparison) Read(names []string) Record { return c.update(names, false) }

// Written returns the record after the node itself has written the named lines.
func (c Comparison) Written(names []string) Record { return c.update(names, true) }

func (c Comparison) update(names []string, isWrite bool) Record {
	next := Record{}
	maps.Copy(next, c.Last)
	for _, name := range names {
		line, history := c.Last.Line(name), c.History[name]
		if len(history) > 0 && history[len(history)-1].Digest == Digest(c.Value(name)) {
			line.HadEdit = history[len(history)-1].ID
		}
		now := c.line(name)
		if !isWrite && (now != line.Value || now == Missing) {
			line.Original = now
		}
		line.Value = now
		next[name] = line
	}
	maps.DeleteFunc(next, func(_ string, line Line) bool { return line == Line{Value: Missing, Original: Missing} })
	return next
}

func (c Comparison) line(name string) string {
	if value, ok := c.Now[name]; ok {
		return value
	}
	return Missing
}
