package sm

import (
	"fmt"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
)

// AppendFootprint declares a command.Footprint for the bounded attempt that is appended next. If a
// script exceeds it, the attempt is rolled back: see LargeOpState. The state has to be at
// keyspace.SemanticsOfScriptFootprints.
func AppendFootprint(dst []byte, prefixes command.Prefixes) []byte {
	dst = appendNumbers(append(dst, requestFootprint), uint64(len(prefixes)))
	for _, prefix := range prefixes {
		dst = append(appendNumbers(dst, uint64(len(prefix))), prefix...)
	}
	return dst
}

// prefixes reads a footprint whose kind was just read, and appends its prefixes to dst.
func (d *decoder) prefixes(dst command.Prefixes) command.Prefixes {
	for range d.count(1) {
		dst = append(dst, d.bytes())
	}
	return dst
}

// skipFootprint takes the kind that was just read, and returns the kind after any footprint.
func (d *decoder) skipFootprint(kind byte) byte {
	if kind != requestFootprint {
		return kind
	}
	for range d.count(1) {
		d.bytes()
	}
	return d.byte()
}

// attemptWithFootprint applies a request that begins with a footprint.
func (e *batchExecutor) attemptWithFootprint(tx *keyspace.Tx, op *LocalOp) error {
	e.footprint.Prefixes = e.decoder.prefixes(e.footprint.Prefixes[:0])
	if e.decoder.byte() != requestAttempt || !tx.Since(keyspace.SemanticsOfScriptFootprints) {
		return fmt.Errorf("%w: a footprint without an attempt, or before its semantics version", errDamaged)
	}
	e.writeCall.Footprint = &e.footprint
	err := e.boundedAttempt(tx, op)
	e.writeCall.Footprint, e.footprint.IsExceeded = nil, false
	clear(e.footprint.Prefixes) // they alias the entry
	return err
}
