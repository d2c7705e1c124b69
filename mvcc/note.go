package mvcc

import "bytes"

// A note is a text in the change feed that concerns no key. It is stored as a string in the staging
// database, which one transaction creates and deletes. So it has a revision, and compaction removes
// it like any other old version.

// notePrefix begins the key of a note. It is longer than the name of a staged key.
const notePrefix = "a note for the log of changes: "

// Note adds a note to the change feed.
func (tx *Tx) Note(name string, text []byte) {
	key := []byte(notePrefix + name)
	tx.Put(StagingSpace, key, KeyAttrs{Type: String}, text)
	tx.Delete(StagingSpace, key)
}

// readNote reports whether a change in the staging database is a note, and if so converts it to
// one.
func (c *FeedChange) readNote() bool {
	name, ok := bytes.CutPrefix(c.Key, []byte(notePrefix))
	if ok && c.Kind == ChangePut {
		c.IsNote = true
		c.Key = name
		c.Database = 0
	}
	return c.IsNote
}
