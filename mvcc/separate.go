package mvcc

import "github.com/cockroachdb/pebble/v2"

// A full cache deletes one value for each that it writes. The deletions are spread over all tables,
// so Pebble's compactions would copy the surviving values again and again. With value separation,
// the v rows of tables only refer to blob files. Such a file is deleted when nothing refers to it,
// and rewritten only if blob files hold too much garbage.
const (
	blobGarbageRatioMax   = 0.5  // a lower ratio saves disk space, and costs writes
	scarceGarbageRatioMax = 0.05 // while Options.IsDiskScarce
	blobDepthMax          = 100  // overlapping blob files of one table, above which a compaction merges them
)

func (o *Options) isDiskScarce() bool { return o.IsDiskScarce != nil && o.IsDiskScarce() }

// separationPolicy has no effect until SeparateValues has raised the format.
func (o *Options) separationPolicy() pebble.ValueSeparationPolicy {
	ratio := blobGarbageRatioMax
	if o.isDiskScarce() {
		ratio = scarceGarbageRatioMax
	}
	return pebble.ValueSeparationPolicy{
		Enabled: true, MinimumSize: inlineMax + 1, MaxBlobReferenceDepth: blobDepthMax, TargetGarbageRatio: ratio,
	}
}

// SeparateValues makes the store keep long strings in blob files from now on. That cannot be undone
// for this directory, but snapshots and backups stay the same. It needs no lock.
func (s *Store) SeparateValues() error {
	if s.IsInMemory() || separatesValues(s.db) {
		return nil
	}
	return s.db.RatchetFormatMajorVersion(pebble.FormatValueSeparation)
}

// separatesValues reports whether the store is a cache, or has been one.
func separatesValues(db *rowEngine) bool {
	return db.FormatMajorVersion() >= pebble.FormatValueSeparation
}
