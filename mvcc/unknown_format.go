package mvcc

import "fmt"

// Operators repair damaged data but must leave newer data alone, so errors distinguish the two.
// Pebble's checksums detect corrupted bytes. A format or kind number that passes them, and is above
// the known ones, comes from a newer program.

// unknownRecord returns the error for a record whose format or kind this program does not know.
func unknownRecord(b []byte) error {
	if len(b) >= 3 && (b[0] > recordFormat || b[0] == recordFormat && b[1] > kindStreamMetaRemoved) {
		return fmt.Errorf("mvcc: record of format %d and kind %d: %w", b[0], b[1], ErrNewerFormat)
	}
	return errRecord
}

// unknownSnapshot returns the error for a stream that begins with other bytes than snapshotMagic.
func unknownSnapshot(magic []byte) error {
	last := len(snapshotMagic) - 1
	if len(magic) > last && string(magic[:last]) == snapshotMagic[:last] && magic[last] > snapshotMagic[last] {
		return fmt.Errorf("mvcc: snapshot of format %d: %w", magic[last], ErrNewerFormat)
	}
	return ErrSnapshot
}
