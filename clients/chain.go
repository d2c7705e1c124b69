package clients

import (
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/large"
	"github.com/redoubt-db/redoubt/sm"
)

// A bounded attempt may be rolled back, and the commands after it in a pipeline must not overtake
// it. So they form a chain with it, which apply skips in that case: see sm.AppendChain. A chain
// lies within one entry. It ends with the input that the session parses in one go, and the session
// then waits for its replies.

// chainBytesMax is the size at which a chain accepts no more commands.
const chainBytesMax = stageBytesMax

// writeChainState is a session's state for chains.
type writeChainState struct {
	hasMoreInput bool // more input follows the command that is being parsed
	acceptsOps   bool // the session's ops join the chain
	bodyOffset   int  // offset of the chain in the stage's body

	skippedOps  []skippedOp // oldest first; they are staged again when the session's job has ended
	hasRejected bool        // they wait for the session's other ops instead: see preconditions.go
}

// skippedOp is a pending op that apply has skipped.
type skippedOp struct {
	op      sm.LocalOp
	request []byte // nil for a read or a ready reply
}

// beginRequest stages the prefix of a command or a transaction. endRequest must follow.
func (s *Session) beginRequest(commands ...queuedCommand) {
	l, c := s.loop, &s.largeWrites.writeChain
	s.sharding.sender.ForgetFailedWrites()
	l.attribute(s, &s.precondition)
	isAttempt := s.largeWrites.route == large.BoundedAttempt
	switch {
	case c.acceptsOps:
		l.stagedWrites.encodedRequests = sm.AppendChain(l.stagedWrites.encodedRequests, false)
	case isAttempt && c.hasMoreInput:
		c.bodyOffset, l.stagedWrites.encodedRequests = len(l.stagedWrites.encodedRequests), sm.AppendChain(l.stagedWrites.encodedRequests,
			true)
	case isAttempt:
		s.waits.Begin(waits.OwnLargeWrite)
	}
	if isAttempt {
		l.declareFootprint(commands)
		l.beginAttempt()
	}
}

// endRequest adds the op for the request that was just staged: see loop.stageOp.
func (s *Session) endRequest() *sm.LocalOp {
	s.reserveDatabases()
	op, c := s.stageOp(sm.OpRequest, s.owner()), &s.largeWrites.writeChain
	op.DB = s.db
	op.IsBoundedAttempt = s.largeWrites.route == large.BoundedAttempt
	if op.IsBoundedAttempt && c.hasMoreInput {
		c.acceptsOps = true
	}
	return op
}

// stageOp is loop.stageOp for an op of the session itself.
func (s *Session) stageOp(kind sm.OpKind, owner any) *sm.LocalOp {
	op := s.loop.stageOp(kind, owner, s.proto)
	op.InWriteChain = s.largeWrites.writeChain.acceptsOps
	return op
}

// chainIsFull reports whether the session's open chain accepts no more commands.
func (s *Session) chainIsFull() bool {
	return len(s.loop.stagedWrites.encodedRequests)-s.largeWrites.writeChain.bodyOffset >= chainBytesMax
}

// closeChain is called when the session stops parsing.
func (s *Session) closeChain() {
	c := &s.largeWrites.writeChain
	c.hasMoreInput = false
	if c.acceptsOps {
		c.acceptsOps = false
		s.waits.Begin(waits.OwnLargeWrite)
	}
}

// saveSkipped saves an op that apply has skipped. The op stays pending.
func (s *Session) saveSkipped(op *sm.LocalOp, request []byte) {
	saved := skippedOp{*op, request}
	if op.Args != nil && !op.OwnsArgs { // they are in the batch's memory
		saved.op.Args, saved.op.OwnsArgs = argv.Clone(op.Args), true
	}
	s.largeWrites.writeChain.skippedOps = append(s.largeWrites.writeChain.skippedOps, saved)
}

// stageSkipped stages the skipped ops again, as a new chain. It does so even if the client has
// disconnected, because Redis would have run them.
func (s *Session) stageSkipped() {
	l := s.loop
	skipped := s.largeWrites.writeChain.skippedOps
	first := true
	s.largeWrites.writeChain.skippedOps, s.largeWrites.writeChain.hasRejected = nil, false
	if l.shuttingDown || len(skipped) == 0 {
		return
	}
	recheckSkipped(s, skipped)
	for _, one := range skipped {
		one.op.InWriteChain = !first
		if one.request != nil {
			l.attribute(s, &s.precondition)
			l.stagedWrites.encodedRequests = append(sm.AppendChain(l.stagedWrites.encodedRequests, first), one.request...)
			first = false
		}
		*l.stageOp(one.op.Kind, nil, 0) = one.op
	}
}
