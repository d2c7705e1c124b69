// Package edits decides whether a startup applies a setting from a file to the whole group.
//
// A file is ambiguous. It may be years old, and must then not undo commands at each restart. But an
// operator who has just edited it means it. So each node records what it last read from its files
// or wrote to them, and the group remembers its edits. A value that the group has had as an edit
// before is either a rollback or a copy that arrives late. It is a rollback only if this node's
// file has had the last edit:
//
//	member 1: A -> B             applied, and now the last edit
//	member 2: A -> B             not applied again
//	member 1: B -> C             applied
//	member 3: A -> B             not applied: this file has not had C, so B may be an old copy
//	member 1: C -> B             applied
//
// What a member has written since the last edit is never an edit, wherever the file is copied or
// mounted.
package edits

// Setting is what a node's files say now, and what the group knows about that.
type Setting struct {
	Value    string
	WasEdit  bool // it may have been an edit before
	WasSaved bool // a member may have written it since the last edit
}

// Record is what a node remembers about a setting.
type Record struct {
	Value   string // what it last read or wrote
	HadEdit string // the newest of the group's edits that its file has had
}

// IsNew reports whether a setting is an edit that the group has yet to apply. lastEdit identifies
// the group's last edit, and differs between two edits of equal value.
func IsNew(s Setting, r Record, lastEdit string) bool {
	if s.Value == r.Value || s.WasSaved {
		return false
	}
	return !s.WasEdit || r.HadEdit == lastEdit
}
