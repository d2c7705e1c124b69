package clients

import (
	"bytes"
	"math"
	"slices"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/accounts"
	"github.com/redoubt-db/redoubt/clients/internal/stores"
	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// Each request of a session has an sm.Precondition. All that are in flight have the same one, so
// after one is rejected, all later ones are too. The session collects them, with the reads and
// replies between them, checks each again, and stages them again like the skipped ops of a chain.

// renewPrecondition is called before the rights for a request are checked.
func renewPrecondition(s *Session) {
	if s.pending.writes == 0 || !s.precondition.IsSet {
		s.precondition = currentPrecondition(s)
	}
}

func currentPrecondition(s *Session) sm.Precondition {
	serial, ok := s.svc.machine.UsersSerial()
	if !ok {
		return sm.Precondition{}
	}
	p := sm.Precondition{IsSet: true, User: s.user().Name, UsersSerial: serial,
		ChecksLogin: isUnconfirmed(s) || s.closed && s.precondition.ChecksLogin} // a closed session is not reviewed
	if u := s.user().User(); p.ChecksLogin && u != nil && slices.Contains(u.Passwords, s.login.passwordHash) {
		p.Password = keyspace.TagOfPassword(s.login.passwordHash) // the log has all of that hash already
	}
	if isRevoked(s) || !s.login.isAuthenticated() { // the review has yet to run
		p.UsersSerial = math.MaxUint64
	}
	if s.sharding.proxy != nil {
		p.ServedHash = s.sharding.proxy.servedHash
	}
	return p
}

// mayBeRejected reports whether the precondition of the session's requests may no longer hold.
func mayBeRejected(s *Session) bool {
	serial, _ := s.svc.machine.UsersSerial()
	return s.precondition.IsSet && s.precondition.UsersSerial != serial || haveSlotsChanged(s)
}

func haveSlotsChanged(s *Session) bool {
	return s.precondition.ServedHash != 0 && s.precondition.ServedHash != s.svc.machine.Slots().ServedHash()
}

// collectRejected takes an op that was rejected, or that follows such an op, and reports whether it
// did.
func collectRejected(s *Session, op *sm.LocalOp, errReply resp.Value) bool {
	c := &s.largeWrites.writeChain
	var request []byte
	switch {
	case isRejected(op, errReply) && s.largeWrites.job == nil:
		request = op.LargeState.RequestCopy
	case !c.hasRejected:
		return false
	case op.Kind == sm.OpRequest || !errReply.IsNone(): // the earlier ones must not run after it
		earlier := c.skippedOps
		c.skippedOps, c.hasRejected = nil, false
		for _, one := range earlier {
			s.loop.deliverTo(s, &one.op, nil, &replyDelivery{errReply: commit.NoQuorum}, one.op.ReplyReceiver != any(s))
		}
		return false
	}
	op.Unpin()
	op.LargeState, op.DeferredRead, c.hasRejected = nil, nil, true
	s.waits.Begin(waits.OwnLargeWrite)
	if s.saveSkipped(op, request); len(c.skippedOps) == s.pending.writes {
		ops := c.skippedOps
		s.stageSkipped()
		evictRepeatedStores(s, ops)
	}
	return true
}

// refuseOutdatedRead returns the error for a read that has travelled with writes, if its user has
// lost the permission meanwhile. Otherwise it returns None.
func refuseOutdatedRead(s *Session, op *sm.LocalOp) resp.Value {
	if op.Kind != sm.OpRead || op.LargeState != nil || s.closed || !mayBeRejected(s) {
		return resp.None
	}
	return recheckCommand(s, op.DB, op.Args)
}

// evictRepeatedStores follows the repetition of rejected ops. If their client has given up, its
// application may have replaced or deleted those values since, so a cache does not keep them.
func evictRepeatedStores(s *Session, ops []skippedOp) {
	if !s.closed && !s.input.closed || !dropsStores(s) || s.loop.shuttingDown {
		return
	}
	var repeated stores.Pipeline
	for _, one := range ops {
		if one.request == nil {
			continue
		}
		for db, args := range sm.CommandsOf(one.request) {
			if spec := s.svc.commands.Table.Lookup(args[0]); spec != nil && spec.Write != nil &&
				!repeated.Add(db, spec, args, func(key stores.Key) bool { return mayExist(s.svc.machine, key) }) {
				return
			}
		}
	}
	if repeated.IsEvictable(func(key stores.Key, hasTTL bool) bool { return s.svc.writer.MayEvict(key.DB, hasTTL) }) {
		stageEvictions(s, repeated.Keys())
	}
}

func isRejected(op *sm.LocalOp, errReply resp.Value) bool {
	return op.LargeState != nil && errReply.IsNone() && op.LargeState.Rejected
}

// recheckSkipped replaces those ops by an error reply that may no longer run. They are all that the
// session has pending.
func recheckSkipped(s *Session, ops []skippedOp) {
	s.precondition = currentPrecondition(s)
	multiIndex := 0
	for i, one := range ops {
		refusal, isMulti := resp.None, one.op.Kind == sm.OpRequest && one.op.Spec == nil
		switch {
		case one.op.Kind == sm.OpReply:
		case haveSlotsChanged(s):
			refusal = command.ErrorReply(command.ErrMoving)
		case one.op.Kind == sm.OpRead:
			refusal = recheckCommand(s, one.op.DB, one.op.Args)
		default:
			refusal, ops[i].request = recheckRequest(s, one.request, isMulti), asCurrentUser(s, one.request)
		}
		if list := s.pending.multis; isMulti && refusal.IsNone() {
			multiIndex++
		} else if isMulti { // multiDone takes the first
			s.pending.multis = slices.Concat(list[multiIndex:multiIndex+1], list[:multiIndex], list[multiIndex+1:])
			s.multiDone(&one.op, nil)
		}
		if !refusal.IsNone() {
			s.countErrorReply(refusal.Text())
			ops[i] = skippedOp{op: sm.LocalOp{Kind: sm.OpReply, ReplyReceiver: one.op.ReplyReceiver, Proto: one.op.Proto,
				ReadyReplies: [][]byte{refusal.Encode(one.op.Proto)}}}
		}
	}
}

// recheckRequest returns the reply to a request that may no longer run, or None. The caller has
// just renewed the precondition.
func recheckRequest(s *Session, request []byte, isMulti bool) resp.Value {
	for db, args := range sm.CommandsOf(request) {
		if refusal := recheckCommand(s, db, asSent(args)); !refusal.IsNone() && isMulti {
			return command.ExecAbort(refusal)
		} else if !refusal.IsNone() {
			return refusal
		}
	}
	if hasLostLogin(s) { // a transaction may have no commands
		return noAuth
	}
	return resp.None
}

// asCurrentUser names the user in those commands of a request that check rights as they run, such
// as scripts. The user may have been unrestricted when the request was staged.
func asCurrentUser(s *Session, request []byte) []byte {
	if s.rights() == nil {
		return request
	}
	return sm.RewriteCommands(request, func(args [][]byte) [][]byte {
		if string(args[0]) == command.RunRenamed {
			args[2] = []byte(s.user().Name)
		} else if sent := asSent(args); len(sent) == len(args) && string(args[0]) != command.RevokeAs {
			if e, _ := s.svc.commands.BySpec[s.svc.commands.Table.Lookup(sent[0])].Resolve(sent); e != nil {
				return s.asUser(e, args)
			}
		}
		return args
	})
}

func hasLostLogin(s *Session) bool {
	return !s.login.isAuthenticated() || isRevoked(s) ||
		s.closed && s.precondition.ChecksLogin && s.login.passwordHash != "" && !accounts.AdmitsHash(s.user().User(), s.login.passwordHash)
}

func recheckCommand(s *Session, db uint32, args [][]byte) resp.Value {
	if hasLostLogin(s) {
		return noAuth
	}
	rights := s.rights()
	if rights == nil {
		return resp.None
	}
	e, errReply := s.svc.commands.BySpec[s.svc.commands.Table.Lookup(args[0])].Resolve(args) // the log has no renames
	if e == nil {
		return errReply
	}
	v, object := checkRightsIn(s, db, rights, e.Form(args), args)
	return denialReply(s, v, object, args)
}

// stageAgain stages a request that was rejected, with the session's precondition.
func stageAgain(s *Session, op sm.LocalOp) {
	l := s.loop
	if !l.shuttingDown {
		l.attribute(s, &s.precondition)
		l.stagedWrites.encodedRequests = append(l.stagedWrites.encodedRequests, op.LargeState.RequestCopy...)
		op.LargeState = nil
		*l.stageOp(sm.OpRequest, nil, 0) = op
	}
}

// onRejected repeats or refuses a blocking command.
func (wa *waiter) onRejected(op *sm.LocalOp) {
	s := wa.session
	if wa.backgroundJob != nil {
		wa.backgroundJob.onRejected(op.LargeState)
	} else if !wa.done {
		s.precondition = currentPrecondition(s)
		wa.precondition.Store(new(s.precondition))
		if refusal := recheckRequest(s, op.LargeState.RequestCopy, false); refusal.IsNone() {
			stageAgain(s, *op)
		} else {
			wa.finish(refusal.Encode(wa.proto), 0, false)
		}
	}
}

// onRejected repeats or refuses the job's last proposal.
func (j *largeWriteJob) onRejected(with *sm.LargeOpState) {
	s, wasUnconfirmed := j.session, j.session.precondition.ChecksLogin
	s.precondition = currentPrecondition(s)
	_, isBlocking := j.op.ReplyReceiver.(*waiter)
	refusal := recheckRequest(s, with.RequestCopy, j.op.Spec == nil && !isBlocking)
	request := with.RequestCopy
	if refusal.IsNone() && wasUnconfirmed && !j.hasPassedApply && !isBlocking {
		request = asCurrentUser(s, request)
	}
	switch {
	case !refusal.IsNone():
		j.clientAnswered <- true
		j.Refuse(refusal.Encode(j.op.Proto))
	case !bytes.Equal(request, with.RequestCopy): // it has run with rights that this login may never have had
		j.clientAnswered <- true
		s.startJob(sm.BackgroundJob{EncodedRequest: request, Op: j.op})
		s.largeWrites.job.droppedArgCount += j.droppedArgCount
	case with.ScratchRun != nil: // its staged keys are gone, as after a conflict
		j.clientAnswered <- false
	default:
		j.stageProposal(&sm.LargeOpState{})
	}
}

// droppedStores is the owner of the evictions that replace a session's stores.
type droppedStores struct{ session *Session }

// onRejected repeats the evictions if the user can still overwrite or delete their keys.
func (o droppedStores) onRejected(op *sm.LocalOp) {
	s := o.session
	s.precondition = currentPrecondition(s)
	rights := s.rights()
	for db, args := range sm.CommandsOf(op.LargeState.RequestCopy) {
		for pair := range slices.Chunk(args[1:], 2) {
			if rights != nil && !slices.ContainsFunc([]string{"set", "setex", "del", "unlink"}, func(name string) bool {
				id, _ := s.svc.users.Commands.ID(name)
				return rights.JudgeIn(db, id, [][]byte{[]byte(name), pair[0]}, []acl.Use{{At: 1, For: acl.WriteKey}}).Missing == acl.Nothing
			}) {
				return
			}
		}
	}
	if !hasLostLogin(s) {
		stageAgain(s, *op)
	}
}
