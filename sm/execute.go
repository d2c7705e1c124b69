package sm

import (
	"fmt"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// ClockCommand is the internal command that sets log time to the wall clock at startup: " CLOCK
// wall-ms".
const ClockCommand = " CLOCK"

// machineCommands are the internal commands on the machine's own state; those on keys are in
// package command. An error stops the node.
var machineCommands = map[string]func(*batchExecutor, *keyspace.Tx) (resp.Value, error){
	ClockCommand:     func(x *batchExecutor, _ *keyspace.Tx) (resp.Value, error) { return x.clock(), nil },
	AlarmCommand:     func(x *batchExecutor, _ *keyspace.Tx) (resp.Value, error) { return x.alarm(), nil },
	MemberCommand:    func(x *batchExecutor, _ *keyspace.Tx) (resp.Value, error) { return x.member(), nil },
	SemanticsCommand: func(x *batchExecutor, _ *keyspace.Tx) (resp.Value, error) { return x.raiseSemantics() },
	FollowCommand:    func(x *batchExecutor, tx *keyspace.Tx) (resp.Value, error) { return x.changeSource(tx), nil },
	TakeCommand:      func(x *batchExecutor, tx *keyspace.Tx) (resp.Value, error) { return x.take(tx), nil },
	SlotsCommand:     func(x *batchExecutor, tx *keyspace.Tx) (resp.Value, error) { return x.changeSlots(tx), nil },
	SweepCommand:     func(x *batchExecutor, tx *keyspace.Tx) (resp.Value, error) { return x.sweep(tx), nil },
	RelayedCommand:   func(x *batchExecutor, tx *keyspace.Tx) (resp.Value, error) { return x.relayed(tx), nil },
}

// wallMax is the end of the year 9999: deadlines computed from a later log time might overflow.
const wallMax = 253402300799999

// batchExecutor runs the requests of one batch. A Machine has one, so that its buffers are reused.
type batchExecutor struct {
	machine     *Machine
	space       *keyspace.Space
	decoder     decoder
	header      BatchHeader
	local       *LocalBatch // nil if this node builds no replies
	nextOpIndex int         // index into local.Ops

	lapStartNanos int64 // see lap

	handlerErr            error // the error that the handler of the last command returned
	writeLimitErr         error // the first limit that a write of the current request has exceeded; the same on all members
	readLimitErr          error // the same for its reads, which only this node knows
	rolledBack            bool  // the current request is a bounded attempt that was rolled back
	skippingChain         bool  // a request of the current chain was rolled back, so the later ones are skipped
	holdsStoreLock        bool  // the store's lock is held
	opsUnderLock          int   // ops since the lock was taken
	bytesAtLock           int   // value of bytesProduced when the lock was taken
	hasSubscribers        bool  // this node may have subscribers for messages and notifications
	multiMayHaveWritten   bool  // the current MULTI block may have changed something
	multiReplyBytes       int   // bytes of replies to the current MULTI block so far
	fromReplicationSource bool  // the current request is of kind requestFromSource
	multiReadStringBytes  int64 // bytes of the strings that the reads of the current MULTI block return: see exceedsAttemptReplies
	requestKind           byte  // kind of the current request
	isMultiCommand        bool  // the current request may have several commands; commands that cannot be rolled back are not allowed in it

	args            [][]byte
	lastCommandName []byte        // name of the command that was looked up last
	lastCommandSpec *command.Spec // declaration of that command
	prefetcher      prefetcher
	readCall        command.ReadCall
	writeCall       command.WriteCall
	view            keyspace.View
	stateRowBuf     []byte
	currentOp       *LocalOp // op of the write that is running
	deferredRead    *LocalOp // the read that builds the reply to the last command later, or nil
	edits           []mvcc.ElementEdit

	clientName   []byte // name of the current request's client; nil if it is not known
	proposerName string // name of the node that proposed the batch
	originBuf    []byte // buffer for the names that origin builds

	loadedFromDisk []mvcc.LoadedValue // values that the entry has read from the disk

	deferCachedReads bool               // the request is a bounded attempt, or runs on a scratch store: see cached.go
	cachedReads      []clientCachedRead // collected while deferCachedReads is set
}

// run executes the batch whose header was just read. It periodically releases the store's lock for
// readers.
func (x *batchExecutor) run(h BatchHeader, local *LocalBatch) error {
	x.space = x.machine.currentStore.Load().space
	x.header, x.local, x.nextOpIndex = h, local, 0
	x.clientName, x.proposerName, x.skippingChain = nil, x.machine.nameOf(h.Node), false
	x.lock()
	x.machine.advanceLogTime(h.Now, clockStepMax)
	x.hasSubscribers = x.machine.o.HasSubscribers != nil && x.machine.o.HasSubscribers()
	x.space.SetHasSubscribers(x.hasSubscribers)
	x.opsUnderLock, x.bytesAtLock = 0, x.bytesProduced()
	x.startStopwatch()
	x.runInlineOps()
	for i := range h.Count {
		x.yieldLock()
		if i%mvcc.PrefetchMax == 0 {
			x.prefetch(h.Count - i)
		}
		if err := x.request(i); err != nil {
			x.unlock()
			return fmt.Errorf("request %d of %d: %w", i+1, h.Count, err)
		}
		x.runInlineOps()
	}
	x.makeResident()
	x.unlock()
	if x.decoder.remaining() > 0 {
		return fmt.Errorf("%w: %d bytes behind its %d requests", errDamaged, x.decoder.remaining(), h.Count)
	}
	if local != nil && x.nextOpIndex < len(local.Ops) {
		panic(fmt.Sprintf("sm: batch %d has %d requests, fewer than the replies waited for", h.Number, h.Count))
	}
	x.local, x.space, x.decoder.b, x.clientName = nil, nil, nil, nil
	if cap(x.args) > argsKeepMax {
		x.args = nil
	}
	clear(x.args[:cap(x.args)])
	return nil
}

// yieldLock is called before each op. After many ops, or long ones, it briefly releases the store's
// lock for readers.
func (x *batchExecutor) yieldLock() {
	if x.opsUnderLock >= lockRequestsMax || x.bytesProduced()-x.bytesAtLock > lockBytesMax {
		x.unlock()
		x.opsUnderLock, x.bytesAtLock = 0, x.bytesProduced()
		x.lock()
		x.startStopwatch() // waiting for readers is not part of the next op
	}
	x.opsUnderLock++
}

// bytesProduced returns how many bytes the batch has written, including its replies.
func (x *batchExecutor) bytesProduced() int {
	n := x.machine.batch.Bytes()
	if x.local != nil {
		n += len(x.local.EncodedReplies)
	}
	return n
}

func (x *batchExecutor) lock() {
	x.space.Store.Lock()
	x.holdsStoreLock = true
}

func (x *batchExecutor) unlock() {
	if x.holdsStoreLock {
		x.holdsStoreLock = false
		x.space.Store.Unlock()
	}
}

// runInlineOps builds the replies of the ops that have no request in the entry, up to the next op
// that has one.
func (x *batchExecutor) runInlineOps() {
	l := x.local
	if l == nil {
		return
	}
	for ; x.nextOpIndex < len(l.Ops) && l.Ops[x.nextOpIndex].Kind != OpRequest; x.nextOpIndex++ {
		if op := &l.Ops[x.nextOpIndex]; x.skippingChain && op.InWriteChain {
			op.LargeState, op.ReplyEndOffset = &LargeOpState{RolledBack: true, Skipped: true}, len(l.EncodedReplies)
			continue
		}
		x.yieldLock()
		if op := &l.Ops[x.nextOpIndex]; op.ClientCache != nil {
			x.machine.o.OnCachedRead(op, nil, commandKeys(op.Spec, op.Args))
		}
		switch op := &l.Ops[x.nextOpIndex]; {
		case op.Kind == OpReply:
			for _, reply := range op.ReadyReplies {
				l.EncodedReplies = append(l.EncodedReplies, reply...)
			}
		case len(l.EncodedReplies) > inlineReplyBytesMax && !op.Spec.Keys.None(): // replies of commands without keys are short
			op.DeferredRead = &DeferredRead{
				Position: ReadPosition{x.space.Store.View().Revision(), x.space.TimeIn(op.DB, x.machine.state.logTimeMillis)},
			}
		default:
			l.EncodedReplies = x.runInlineRead(op).Append(l.EncodedReplies, op.Proto)
		}
		l.Ops[x.nextOpIndex].ReplyEndOffset, l.Ops[x.nextOpIndex].RunNanos = len(l.EncodedReplies), x.lap()
	}
}

// runInlineRead runs a read at its position between the requests.
func (x *batchExecutor) runInlineRead(op *LocalOp) resp.Value {
	now := x.machine.state.logTimeMillis
	x.view = x.space.View(op.DB, now, now, true)
	x.view.RandomSeed, x.view.NoTouch = op.RandomSeed, op.NoTouch
	x.view.NotifyMisses(x.hasSubscribers, true)
	x.readCall.Reset(op.Args, &x.view, op.Proto)
	v, pinned := x.readOrPin(op.Spec, op)
	if pinned != nil {
		op.DeferredRead = &DeferredRead{PinnedKeys: pinned}
	}
	return v
}

func (x *batchExecutor) runRead(spec *command.Spec) resp.Value {
	if !x.isMultiCommand {
		x.readCall.StepBudget.Reset(x.space.RequestSteps())
	}
	x.view.Reuse(x.loadedFromDisk)
	v, err := x.machine.runRead(&x.readCall, spec, x.replyLimit())
	x.loadedFromDisk = x.view.Loaded()
	if err != nil && x.view.Need()&keyspace.NeedLong == 0 {
		if x.machine.abortScratchRun(err); x.readLimitErr == nil && (command.IsLimit(err) || err == errReplyTooLong) {
			x.readLimitErr = err
		}
	}
	return v
}

// replyLimit returns how many bytes the reply to the current command may take; 0 means no limit.
func (x *batchExecutor) replyLimit() int64 {
	limit := x.machine.replyMax()
	if limit > 0 && x.isMultiCommand {
		limit = max(limit-int64(x.multiReplyBytes), 1)
	}
	return limit
}

// shortReplyMax is the length up to which the reply to a write is always built.
const shortReplyMax = 1 << 10

// limitReply returns the reply to a write, or an error if it is too long for this node. In apply
// the write still takes effect, as on the other members.
func (x *batchExecutor) limitReply(v resp.Value) resp.Value {
	limit, batchMax := x.replyLimit(), x.machine.o.BatchReplyBytesMax
	if limit > 0 && v.Longer(limit) || batchMax > 0 && int64(len(x.local.EncodedReplies)) > batchMax {
		x.machine.abortScratchRun(errReplyTooLong)
		return command.ErrorReply(errReplyTooLong)
	}
	return v
}

// request executes the next request as one transaction. It encodes the reply, which may alias the
// store's memory, before the next request can change that.
func (x *batchExecutor) request(i int) error {
	var op *LocalOp
	if l := x.local; l != nil {
		if x.nextOpIndex == len(l.Ops) {
			panic(fmt.Sprintf("sm: batch %d has %d requests, more than the replies waited for", x.header.Number, x.header.Count))
		}
		op = &l.Ops[x.nextOpIndex]
		x.nextOpIndex++
	}
	tx := x.space.Begin(x.machine.batch, x.machine.state.logTimeMillis, x.header.Seed+uint64(i)*seedStep)
	tx.SetTTLBase(min(x.header.Now, wallMax))
	if x.machine.replicationSource.Active() {
		tx.SetReadOnly()
	}
	slots, loadedEarlier := x.space.Slots(), len(x.loadedFromDisk)
	err := x.transact(tx, op)
	if err != nil {
		tx.Abort()
		return err
	}
	if x.space.Slots() != slots { // a result does not name the keys of a locked database
		tx.BreakLocks()
	}
	changes := tx.Changes()
	rev, changed := tx.Commit()
	if users := x.space.TakeUserChanges(); users != nil && x.machine.o.OnUsersChanged != nil {
		x.machine.o.OnUsersChanged(users, false)
	}
	if len(x.loadedFromDisk) > loadedEarlier { // by the reads of a transaction, which may have been rolled back
		x.loadedFromDisk = keyspace.LoadedBefore(x.loadedFromDisk, x.space.Store.Revision()+1)
	}
	x.loadedFromDisk = append(x.loadedFromDisk, tx.Loaded()...)
	if changed && tx.Since(keyspace.SemanticsOfOrigins) {
		x.space.RecordOrigin(rev, x.machine.state.logTimeMillis, x.origin(), x.proposerName)
	}
	x.announce(changes, op)
	if op != nil {
		op.ReplyEndOffset = len(x.local.EncodedReplies)
		x.machine.Lookups.Add(tx.Lookups())
		if changed {
			op.Rev = rev
		}
		x.timeRequest(op)
	}
	return nil
}

// announce passes on changes that are final. It overwrites the list.
func (x *batchExecutor) announce(changes []mvcc.Change, op *LocalOp) {
	if t := x.space.Slots(); t != nil {
		x.afterShardRequest(t, changes, op)
	}
	if len(changes) > 0 && (x.requestKind == requestResult || x.requestKind == requestLongResult ||
		changes[0].Keyspace == mvcc.StagingSpace) {
		changes = x.machine.withoutStagedKeys(changes)
	}
	if len(changes) > 0 && x.machine.o.OnCommit != nil {
		x.machine.o.OnCommit(changes, op)
	}
}

// seedStep separates the random numbers of a batch's requests. It is odd, and differs from the step
// that keyspace uses.
const seedStep = 0xd1342543de82ef95

func (x *batchExecutor) transact(tx *keyspace.Tx, op *LocalOp) error {
	kind, client := x.decoder.kind()
	if client != nil {
		x.clientName = client
	}
	x.multiReplyBytes, x.multiReadStringBytes, x.writeLimitErr, x.readLimitErr = 0, 0, nil, nil
	defer func() { x.isMultiCommand = false }()
	if kind == requestChainFirst || kind == requestChainNext {
		return x.chained(tx, op, kind == requestChainFirst)
	}
	return x.dispatch(tx, op, kind)
}

// dispatch runs the request whose kind was just read.
func (x *batchExecutor) dispatch(tx *keyspace.Tx, op *LocalOp, kind byte) error {
	x.requestKind, x.isMultiCommand = kind, kind != requestCommand
	switch {
	case x.decoder.malformed:
		return errDamaged
	case kind == requestCommand:
		return x.singleCommand(tx, op)
	case kind == requestMulti:
		if t := tx.Slots(); t != nil && x.refusesMulti(t, op) {
			return nil
		}
		return x.multi(tx, op)
	case kind == requestFromSource:
		return x.applyFromSource(tx, op)
	case requestAttempt <= kind && kind <= requestRemoval:
		return x.large(tx, op)
	}
	return fmt.Errorf("sm: request of kind %d, which is unknown: %w", kind, ErrNewer)
}

func (x *batchExecutor) singleCommand(tx *keyspace.Tx, op *LocalOp) error {
	var db uint32
	db, x.args = x.decoder.command(x.args[:0])
	if x.decoder.malformed {
		return errDamaged
	}
	if db != tx.Database() {
		tx.Select(db)
	}
	v, err := x.command(tx, op)
	if err != nil || op == nil {
		return err
	}
	switch {
	case x.deferredRead != nil:
		x.flushReplyPiece(op, len(x.local.EncodedReplies))
	case x.machine.runsOnScratchStore && v.Longer(pieceBytes): // otherwise apply would have to copy it
		op.LongReply = &LongReply{Pieces: v.Pieces(op.Proto)}
	default:
		x.local.EncodedReplies = v.Append(x.local.EncodedReplies, op.Proto)
	}
	x.notifyBlocked(op, mustBlock(x.handlerErr, op.IsRetry))
	return nil
}

func (x *batchExecutor) notifyBlocked(op *LocalOp, blocked bool) {
	if op.Blocked = blocked; blocked && x.machine.o.OnBlocked != nil {
		x.machine.o.OnBlocked(op)
	}
}

// command runs x.args in tx. It returns an error if the entry cannot be applied; errors of the
// command itself are replies.
func (x *batchExecutor) command(tx *keyspace.Tx, op *LocalOp) (resp.Value, error) {
	x.handlerErr = nil
	if name := x.args[0]; len(name) > 0 && name[0] == ' ' {
		if run := machineCommands[string(name)]; run != nil {
			return run(x, tx)
		}
	}
	spec, err := x.lookup(x.args)
	if err != nil {
		return resp.None, err
	}
	if x.isMultiCommand && spec.Flags&(command.Internal|command.AllowInMulti) == command.Internal {
		return resp.None, fmt.Errorf("sm: command %q in a MULTI block, where it cannot be applied", spec.Name)
	}
	if !spec.Arity.Allows(len(x.args)) {
		return command.WrongArity(spec.Name), nil
	}
	if refusal := x.replicaRefusal(spec); !refusal.IsNone() {
		return refusal, nil
	}
	if t := tx.Slots(); t != nil {
		if refusal := x.slotRefusal(t, tx.Database(), spec); !refusal.IsNone() {
			return refusal, nil
		}
	}
	if x.machine.runsOnScratchStore {
		spec.BeginOnScratch(tx.Scratch())
	}
	proto := resp.RESP2
	x.writeCall.CountSubscribers, x.writeCall.DiscardReply = nil, op == nil
	if op != nil {
		proto = op.Proto
		x.writeCall.CountSubscribers = x.machine.o.CountSubscribers
	}
	var cached *command.CachedReads
	var start int
	if op != nil && op.ClientCache != nil {
		cached, start = &command.CachedReads{}, tx.Progress()
	}
	if spec.Write != nil {
		x.multiMayHaveWritten = true
		x.writeCall.Reset(x.args, tx, proto)
		var v resp.Value
		x.currentOp, x.writeCall.ReplyDeferrer, x.writeCall.CachedReads = op, x, cached
		if v, x.handlerErr = x.machine.runWrite(&x.writeCall, spec); x.deferredRead != nil && v.IsError() {
			x.deferredRead.Unpin()
			x.deferredRead = nil
		}
		if x.currentOp = nil; x.handlerErr != nil && x.writeLimitErr == nil && command.IsLimit(x.handlerErr) &&
			!x.writeCall.IsReadInWrite(spec) {
			x.writeLimitErr = x.handlerErr
		}
		if x.writeCall.Denials != nil {
			x.machine.notifyDenials(op, &x.writeCall.Caller)
		}
		if cached != nil {
			x.noteCachedReads(tx, op, spec, cached, start)
		}
		if op != nil && v.Longer(shortReplyMax) {
			v = x.limitReply(v)
		}
		return v, nil
	}
	if x.exceedsAttemptReplies(tx, spec) || op == nil {
		return resp.None, nil // no client waits for this read
	}
	x.view = tx.View()
	x.view.NotifyMisses(x.hasSubscribers, true)
	x.readCall.Reset(x.args, &x.view, proto)
	x.readCall.CachedReads = cached
	v := x.queuedRead(spec, op)
	if x.readCall.CachedReads = nil; cached != nil {
		x.noteCachedReads(tx, op, spec, cached, start)
	}
	return v, nil
}

// lookup finds the declaration of a command. Servers propose only commands that they know, so an
// unknown one was proposed by a newer version. Consecutive commands often have the same name, so
// the last result is cached.
func (x *batchExecutor) lookup(args [][]byte) (*command.Spec, error) {
	if x.lastCommandSpec == nil || string(args[0]) != string(x.lastCommandName) {
		if x.lastCommandSpec = x.machine.o.CommandTable.Lookup(args[0]); x.lastCommandSpec != nil {
			x.lastCommandName = append(x.lastCommandName[:0], args[0]...)
		}
	}
	spec := x.lastCommandSpec
	if spec != nil && len(spec.Subcommands) > 0 && len(args) > 1 {
		spec = spec.Lookup(args[1])
	}
	if spec == nil || spec.IsSession() {
		return nil, fmt.Errorf("sm: command %.64q, which cannot be applied: %w", args[0], ErrNewer)
	}
	return spec, nil
}

// clock executes ClockCommand.
func (x *batchExecutor) clock() resp.Value {
	x.writeCall.Reset(x.args, nil, resp.RESP2)
	if x.writeCall.Len() != 2 {
		return command.WrongArity(ClockCommand)
	}
	wall, err := x.writeCall.Int(1)
	if err != nil {
		return command.ErrorReply(err)
	}
	if wall > wallMax {
		return resp.Error("ERR no wall clock shows that")
	}
	x.machine.advanceLogTime(wall, max(0, wall-x.machine.state.logTimeMillis))
	return resp.OK()
}
