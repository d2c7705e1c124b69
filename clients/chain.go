package clients

import (
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/large"
	"github.com/redoubt-db/redoubt/sm"
)

// A trial may be undone, and the commands after it in a pipeline must not overtake it. So they form
// a chain with it, which apply skips in that case: see sm.AppendChain. A chain lies within one
// entry. It ends with the input that the session parses at once, and the session then waits for its
// replies.

// chainBytesMax is the length from which a chain takes no further command.
const chainBytesMax = stageBytesMax

// chain is a session's part in chains.
type chain struct {
	mayGoOn bool // the session parses a command, and has input after it
	open    bool // its ops join the chain
	from    int  // position of the chain in the stage's body

	skipped []skippedOp // oldest first; they are staged again when the session's job has ended
}

// skippedOp is a pending op that apply has skipped.
type skippedOp struct {
	op      sm.LocalOp
	request []byte // nil for a read or a ready reply
}

// beginRequest stages what goes before a command or a transaction. endRequest must follow.
func (s *Session) beginRequest() {
	l, c := s.loop, &s.large.chain
	l.credit(s)
	isTrial := s.large.way == large.Trial
	switch {
	case c.open:
		l.stage.body = sm.AppendChain(l.stage.body, false)
	case isTrial && c.mayGoOn:
		c.from, l.stage.body = len(l.stage.body), sm.AppendChain(l.stage.body, true)
	case isTrial:
		s.parked, s.large.alone = true, true
	}
	if isTrial {
		l.beginTrial()
	}
}

// endRequest adds the op for the request that was just staged: see loop.stageOp.
func (s *Session) endRequest() *sm.LocalOp {
	op, c := s.stageOp(sm.OpRequest, s.owner()), &s.large.chain
	if op.Trial = s.large.way == large.Trial; op.Trial && c.mayGoOn {
		c.open = true
	}
	return op
}

// stageOp is loop.stageOp for an op of the session itself.
func (s *Session) stageOp(kind sm.OpKind, owner any) *sm.LocalOp {
	op := s.loop.stageOp(kind, owner, s.proto)
	op.Chained = s.large.chain.open
	return op
}

// chainIsFull reports whether the session's open chain takes no further command.
func (s *Session) chainIsFull() bool {
	return len(s.loop.stage.body)-s.large.chain.from >= chainBytesMax
}

// closeChain is called when the session stops parsing.
func (s *Session) closeChain() {
	c := &s.large.chain
	if c.mayGoOn = false; c.open {
		c.open, s.parked, s.large.alone = false, true, true
	}
}

// keepSkipped keeps an op that apply has skipped. It stays pending.
func (s *Session) keepSkipped(op *sm.LocalOp, request []byte) {
	kept := skippedOp{*op, request}
	if op.Args != nil && !op.OwnArgs { // they are in the batch's memory
		kept.op.Args, kept.op.OwnArgs = argv.Clone(op.Args), true
	}
	s.large.chain.skipped = append(s.large.chain.skipped, kept)
}

// stageSkipped stages the skipped ops again, as a new chain. That happens also if the client has
// gone, since Redis would have run them.
func (s *Session) stageSkipped() {
	l, skipped, first := s.loop, s.large.chain.skipped, true
	if s.large.chain.skipped = nil; l.ending {
		return
	}
	for _, one := range skipped {
		one.op.Chained = !first
		if one.request != nil {
			l.credit(s)
			l.stage.body = append(sm.AppendChain(l.stage.body, first), one.request...)
			first = false
		}
		*l.stageOp(one.op.Kind, nil, 0) = one.op
	}
}
