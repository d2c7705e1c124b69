package mvcc

import (
	"fmt"
	"strings"

	"github.com/cockroachdb/pebble/v2"
)

// A full cache deletes one value for each that it writes. The deletions are spread over all tables,
// so Pebble's compactions would copy the surviving values again and again. With value separation,
// the v rows of tables only refer to blob files. Such a file is deleted when nothing refers to it,
// and rewritten only if blob files hold too much garbage.
const (
	blobGarbageRatioMax = 0.5 // a lower ratio saves disk space, and costs writes
	blobDepthMax        = 100 // overlapping blob files of one table, above which a compaction merges them
)

// separationPolicy has no effect until SeparateValues has raised the format.
func separationPolicy() pebble.ValueSeparationPolicy {
	return pebble.ValueSeparationPolicy{
		Enabled: true, MinimumSize: inlineMax + 1, MaxBlobReferenceDepth: blobDepthMax, TargetGarbageRatio: blobGarbageRatioMax,
	}
}

// SeparateValues makes the store keep long strings in blob files from now on. That cannot be undone
// for this directory, but snapshots and backups stay the same. It needs no lock.
func (s *Store) SeparateValues() error {
	if s.db.FormatMajorVersion() >= pebble.FormatValueSeparation {
		return nil
	}
	return s.db.RatchetFormatMajorVersion(pebble.FormatValueSeparation)
}

// blobDamagePanic begins the panic of Pebble 2.1 when it opens a damaged blob file.
const blobDamagePanic = "unknown metadata type"

// reportBlobDamage is deferred by functions that read v rows. Pebble detects damage of a blob file,
// but does not report it to its listener as it does for a table.
func (o *Options) reportBlobDamage(err *error) {
	if r := recover(); r != nil {
		if text, _ := r.(string); !strings.HasPrefix(text, blobDamagePanic) {
			panic(r)
		}
		*err = fmt.Errorf("open a blob file: %w", pebble.ErrCorruption)
	}
	if *err != nil && o.OnCorruption != nil && pebble.IsCorruptionError(*err) && pebble.ExtractDataCorruptionInfo(*err) == nil {
		o.OnCorruption(o.Dir, *err)
	}
}
