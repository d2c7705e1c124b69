package clients

import (
	"bytes"

	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// Redis redirects a transaction that arrives in one piece at its first command, and clients such as
// rueidis look for MOVED only in place of QUEUED. Here the slot may still leave between the queuing
// and the apply of EXEC. So a shard holds QUEUED back while more input is ready, until the outcome of
// EXEC is known:
//
//	MULTI   GET k    EXEC
//	+OK     +QUEUED  *1 ...       the slot has stayed
//	+OK     -MOVED   -EXECABORT   it has left

const queuedLine = "+QUEUED\r\n"

var (
	queuedReply  = resp.Simple("QUEUED")
	errExecAbort = resp.Error("EXECABORT Transaction discarded because of previous errors.")
)

// replyQueued answers a command that was added to the transaction.
func (s *Session) replyQueued() {
	if s.svc.machine.Slots() != nil && s.mode == replyOn && !s.forwards() {
		s.sharding.queuedOwed++
		return
	}
	s.reply(queuedReply)
}

// payQueued sends v for each QUEUED that is held back.
func (s *Session) payQueued(v resp.Value) {
	n := s.sharding.queuedOwed
	s.sharding.queuedOwed = 0
	for range n {
		s.reply(v)
	}
}

// stageQueued puts the replies that are held back into the batch, as one op. The request of the
// transaction must be the next one.
func (s *Session) stageQueued() {
	if n := s.sharding.queuedOwed; n > 0 {
		s.sharding.queuedOwed = 0
		s.loop.stageOp(sm.OpReply, s, s.proto).Ready = [][]byte{bytes.Repeat([]byte(queuedLine), n)}
		s.pendingWrites++
	}
}

// redirectQueued takes the reply to op i of an applied batch. If that op is from stageQueued and the
// next one was redirected, it returns the redirection for each QUEUED, and true. The caller then
// answers the next op with errExecAbort.
func redirectQueued(local *sm.Local, i int, reply []byte) ([]byte, bool) {
	if !bytes.HasPrefix(reply, []byte(queuedLine)) || i+1 == len(local.Ops) {
		return reply, false
	}
	op, next := &local.Ops[i], &local.Ops[i+1]
	refusal := local.Out[op.End:next.End]
	if next.Owner != op.Owner || next.Kind != sm.OpRequest || next.Spec != nil || next.Large != nil || next.Long != nil || !isRedirection(refusal) {
		return reply, false
	}
	return bytes.Repeat(refusal, len(reply)/len(queuedLine)), true
}
