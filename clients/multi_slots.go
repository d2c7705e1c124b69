package clients

import (
	"bytes"

	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// Redis redirects a transaction that arrives in one piece at its first command, and clients such as
// rueidis look for MOVED only instead of QUEUED. Here the slot may still move between queuing and
// the apply of EXEC. So a shard withholds QUEUED while more input is ready, until the outcome of
// EXEC is known:
//
//	MULTI   GET k    EXEC
//	+OK     +QUEUED  *1 ...       the slot has stayed
//	+OK     -MOVED   -EXECABORT   the slot has moved

const queuedLine = "+QUEUED\r\n"

var (
	queuedReply  = resp.Simple("QUEUED")
	errExecAbort = resp.Error("EXECABORT Transaction discarded because of previous errors.")
)

// replyQueued answers a command that was added to the transaction.
func (s *Session) replyQueued() {
	t := s.svc.machine.Slots()
	if t != nil && s.replyMode == replyOn && !s.shouldForward() && !t.IsWhole(s.nextDB()) { // a whole database never moves
		s.sharding.withheldQueuedReplies++
		return
	}
	s.reply(queuedReply)
}

// flushQueuedReplies sends v for each QUEUED that is withheld.
func (s *Session) flushQueuedReplies(v resp.Value) {
	n := s.sharding.withheldQueuedReplies
	s.sharding.withheldQueuedReplies = 0
	for range n {
		s.reply(v)
	}
}

// stageQueuedReplies puts the withheld replies into the batch, as one op. The transaction's request
// must be the next op.
func (s *Session) stageQueuedReplies() {
	if n := s.sharding.withheldQueuedReplies; n > 0 {
		s.sharding.withheldQueuedReplies = 0
		s.stageOp(sm.OpReply, s).ReadyReplies = [][]byte{bytes.Repeat([]byte(queuedLine), n)}
		s.pending.writes++
	}
}

// redirectQueued takes the reply to op i of an applied batch. If that op is from stageQueuedReplies
// and the next one was redirected, it returns the redirection for each QUEUED, and true. The caller
// then answers the next op with errExecAbort.
func redirectQueued(local *sm.LocalBatch, i int, reply []byte) ([]byte, bool) {
	if !bytes.HasPrefix(reply, []byte(queuedLine)) || i+1 == len(local.Ops) {
		return reply, false
	}
	op, next := &local.Ops[i], &local.Ops[i+1]
	refusal := local.EncodedReplies[op.ReplyEndOffset:next.ReplyEndOffset]
	if next.ReplyReceiver != op.ReplyReceiver || next.Kind != sm.OpRequest || next.Spec != nil || next.LargeState != nil ||
		next.LongReply != nil ||
		!isRedirection(refusal) {
		return reply, false
	}
	return bytes.Repeat(refusal, len(reply)/len(queuedLine)), true
}
