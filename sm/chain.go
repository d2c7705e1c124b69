package sm

import (
	"bytes"
	"fmt"

	"github.com/redoubt-db/redoubt/keyspace"
)

// A client may send further commands without waiting for the reply to a bounded attempt. If the
// attempt is rolled back, they must not overtake it. So they form a chain with it, within one
// entry:
//
//	first  attempt EVALSHA ...     too large: rolled back
//	next   SET a 1                 skipped
//	next   attempt EVALSHA ...     skipped
//
// The node runs the first request in the background, and then proposes the skipped ones again.
// Requests of other clients may lie between those of a chain, but no other chain does.

// AppendChain makes the command, MULTI block or bounded attempt that is appended next the first
// request of a chain, or adds it to the current chain. The ops after the first one, including
// inline reads, must set LocalOp.InWriteChain. The state has to be at
// keyspace.SemanticsOfWriteChains.
func AppendChain(dst []byte, first bool) []byte {
	if first {
		return append(dst, requestChainFirst)
	}
	return append(dst, requestChainNext)
}

// chained runs or skips a request of a chain.
func (e *batchExecutor) chained(tx *keyspace.Tx, op *LocalOp, first bool) error {
	if !tx.Since(keyspace.SemanticsOfWriteChains) {
		return fmt.Errorf("%w: a chain before its semantics version", errDamaged)
	}
	if first || !e.skippingChain {
		e.current.rolledBack = false
		err := e.dispatch(tx, op, e.decoder.byte())
		e.skippingChain = e.current.rolledBack
		return err
	}
	// The copy has no footprint. Otherwise a pipeline of calls that all exceed theirs would be
	// proposed again once for each call.
	kind := e.decoder.skipFootprint(e.decoder.byte())
	from := e.decoder.offset - 1
	if e.skipRequest(kind); e.decoder.malformed {
		return errDamaged
	}
	if op != nil {
		op.LargeState = &LargeOpState{RolledBack: true, Skipped: true, RequestCopy: bytes.Clone(e.decoder.b[from:e.decoder.offset])}
	}
	return nil
}

// skipRequest skips a command, a MULTI block, or a bounded attempt of either, after its kind.
func (e *batchExecutor) skipRequest(kind byte) {
	d := &e.decoder
	for n, isMulti := d.skipToOps(kind); n > 0; n-- {
		if !isMulti || d.byte() == opCommand {
			_, e.args = d.command(e.args[:0])
		}
	}
}

// skipToOps skips the head of such a request, and returns the number of its ops.
func (d *decoder) skipToOps(kind byte) (n int, isMulti bool) {
	if kind == requestAttempt {
		d.number()
		d.number()
		kind = d.byte()
	}
	switch kind {
	case requestCommand:
		return 1, false
	case requestMulti:
		for range d.count(guardSizeMin) {
			d.guard()
		}
		return d.count(opSizeMin), true
	}
	d.fail()
	return 0, false
}
