package sm

import (
	"bytes"
	"fmt"

	"github.com/redoubt-db/redoubt/keyspace"
)

// A client may send further commands without waiting for the reply to a trial. If the trial is
// undone, they must not overtake it. So they form a chain with it, within one entry:
//
//	first  trial EVALSHA ...     too large: undone
//	next   SET a 1               skipped
//	next   trial EVALSHA ...     skipped
//
// The node runs the first request in the background, and then proposes the skipped ones again.
// Requests of other clients may lie between those of a chain, but no other chain does.

// AppendChain makes the command, MULTI block or trial that is appended next the first request of a
// chain, or adds it to the present one. The ops after the first one need LocalOp.Chained, riders
// too. The state has to be at keyspace.SemanticsOfRelease4.
func AppendChain(dst []byte, first bool) []byte {
	if first {
		return append(dst, requestChainFirst)
	}
	return append(dst, requestChainNext)
}

// chained runs or skips a request of a chain.
func (x *execution) chained(tx *keyspace.Tx, op *LocalOp, first bool) error {
	if !tx.Since(keyspace.SemanticsOfRelease4) {
		return fmt.Errorf("%w: a chain before its semantics version", errDamaged)
	}
	if first || !x.skipping {
		x.undone = false
		err := x.dispatch(tx, op, x.d.byte())
		x.skipping = x.undone
		return err
	}
	from := x.d.at
	if x.skipRequest(); x.d.bad {
		return errDamaged
	}
	if op != nil {
		op.Large = &Large{Undone: true, Skipped: true, Request: bytes.Clone(x.d.b[from:x.d.at])}
	}
	return nil
}

// skipRequest passes over a command, a MULTI block, or the trial of one.
func (x *execution) skipRequest() {
	d := &x.d
	kind := d.byte()
	if kind == requestTrial {
		d.number()
		d.number()
		kind = d.byte()
	}
	switch kind {
	case requestCommand:
		_, x.args = d.command(x.args[:0])
	case requestMulti:
		for range d.count(guardSizeMin) {
			d.guard()
		}
		for range d.count(opSizeMin) {
			if d.byte() == opCommand {
				_, x.args = d.command(x.args[:0])
			}
		}
	default:
		d.fail()
	}
}
