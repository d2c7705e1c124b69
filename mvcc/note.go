package mvcc

import "bytes"

// A note is a text at a place in the log of changes that is about no key. It is stored as a string among the drafts that one transaction makes
// and deletes. So it has a revision, and compaction removes it as any other past.

// notePrefix begins the key of a note. It is longer than the key of a draft.
const notePrefix = "a note for the log of changes: "

// Note puts a note into the log of changes.
func (tx *Tx) Note(name string, text []byte) {
	key := []byte(notePrefix + name)
	tx.Put(DraftSpace, key, Attr{Type: String}, text)
	tx.Delete(DraftSpace, key)
}

// readNote makes a change among the drafts a note, and reports whether it is one.
func (l *Logged) readNote() bool {
	name, ok := bytes.CutPrefix(l.Key, []byte(notePrefix))
	if ok && l.Kind == ChangePut {
		l.Note, l.Key, l.Database = true, name, 0
	}
	return l.Note
}
