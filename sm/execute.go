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
var machineCommands = map[string]func(*execution, *keyspace.Tx) (resp.Value, error){
	ClockCommand:     func(x *execution, _ *keyspace.Tx) (resp.Value, error) { return x.clock(), nil },
	AlarmCommand:     func(x *execution, _ *keyspace.Tx) (resp.Value, error) { return x.alarm(), nil },
	MemberCommand:    func(x *execution, _ *keyspace.Tx) (resp.Value, error) { return x.member(), nil },
	SemanticsCommand: func(x *execution, _ *keyspace.Tx) (resp.Value, error) { return x.raiseSemantics() },
	FollowCommand:    func(x *execution, tx *keyspace.Tx) (resp.Value, error) { return x.changeSource(tx), nil },
	TakeCommand:      func(x *execution, tx *keyspace.Tx) (resp.Value, error) { return x.take(tx), nil },
	SlotsCommand:     func(x *execution, tx *keyspace.Tx) (resp.Value, error) { return x.changeSlots(tx), nil },
	SweepCommand:     func(x *execution, tx *keyspace.Tx) (resp.Value, error) { return x.sweep(tx), nil },
	RelayedCommand:   func(x *execution, tx *keyspace.Tx) (resp.Value, error) { return x.relayed(tx), nil },
}

// wallMax is the end of the year 9999: deadlines computed from a later log time might overflow.
const wallMax = 253402300799999

// execution runs the requests of one batch. A Machine has one, so that its buffers are reused.
type execution struct {
	m      *Machine
	space  *keyspace.Space
	d      decoder
	h      Header
	local  *Local // nil if this node builds no replies
	nextOp int    // index into local.Ops

	lapStart int64 // see lap

	handlerErr     error // the error that the handler of the last command returned
	writeLimitErr  error // the first limit that a write of the current request has exceeded; the same on all members
	readLimitErr   error // the same for its reads, which only this node knows
	rolledBack     bool  // the current request is a bounded attempt that was rolled back
	skippingChain  bool  // a request of the current chain was rolled back, so the later ones are skipped
	locked         bool  // the store's lock is held
	opsUnderLock   int   // ops since the lock was taken
	bytesAtLock    int   // value of bytesProduced when the lock was taken
	hasSubscribers bool  // this node may have subscribers for messages and notifications
	wrote          bool  // the current MULTI block may have changed something
	replyBytes     int   // bytes of replies to the current MULTI block so far
	fromSource     bool  // the current request is of kind requestFromSource
	stringBytes    int64 // bytes of the strings that the reads of the current MULTI block return: see exceedsAttemptReplies
	kind           byte  // kind of the current request
	multiCommand   bool  // the current request may have several commands; commands that cannot be rolled back are not allowed in it

	args         [][]byte
	lastName     []byte        // name of the command that was looked up last
	lastSpec     *command.Spec // declaration of that command
	prefetcher   prefetcher
	read         command.ReadCall
	write        command.WriteCall
	view         keyspace.View
	row          []byte
	op           *LocalOp // op of the write that is running
	deferredRead *LocalOp // the read that builds the reply to the last command later, or nil
	edits        []mvcc.Edit

	client    []byte // name of the current request's client; nil if it is not known
	node      string // name of the node that proposed the batch
	originBuf []byte // buffer for the names that origin builds

	loaded []mvcc.Loaded // values that the entry has read from the disk

	deferCachedReads bool         // the request is a bounded attempt, or runs on a scratch store: see cached.go
	cachedReads      []cachedRead // collected while deferCachedReads is set
}

// run executes the batch whose header was just read. It periodically releases the store's lock for
// readers.
func (x *execution) run(h Header, local *Local) error {
	x.space = x.m.opened.Load().space
	x.h, x.local, x.nextOp = h, local, 0
	x.client, x.node, x.skippingChain = nil, x.m.nameOf(h.Node), false
	x.lock()
	x.m.advanceLogTime(h.Now, clockStepMax)
	x.hasSubscribers = x.m.o.HasSubscribers != nil && x.m.o.HasSubscribers()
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
	if x.d.remaining() > 0 {
		return fmt.Errorf("%w: %d bytes behind its %d requests", errDamaged, x.d.remaining(), h.Count)
	}
	if local != nil && x.nextOp < len(local.Ops) {
		panic(fmt.Sprintf("sm: batch %d has %d requests, fewer than the replies waited for", h.Number, h.Count))
	}
	x.local, x.space, x.d.b, x.client = nil, nil, nil, nil
	if cap(x.args) > argsKeepMax {
		x.args = nil
	}
	clear(x.args[:cap(x.args)])
	return nil
}

// yieldLock is called before each op. After many ops, or long ones, it briefly releases the store's
// lock for readers.
func (x *execution) yieldLock() {
	if x.opsUnderLock >= lockRequestsMax || x.bytesProduced()-x.bytesAtLock > lockBytesMax {
		x.unlock()
		x.opsUnderLock, x.bytesAtLock = 0, x.bytesProduced()
		x.lock()
		x.startStopwatch() // waiting for readers is not part of the next op
	}
	x.opsUnderLock++
}

// bytesProduced returns how many bytes the batch has written, including its replies.
func (x *execution) bytesProduced() int {
	n := x.m.batch.Bytes()
	if x.local != nil {
		n += len(x.local.Out)
	}
	return n
}

func (x *execution) lock() {
	x.space.Store.Lock()
	x.locked = true
}

func (x *execution) unlock() {
	if x.locked {
		x.locked = false
		x.space.Store.Unlock()
	}
}

// runInlineOps builds the replies of the ops that have no request in the entry, up to the next op
// that has one.
func (x *execution) runInlineOps() {
	l := x.local
	if l == nil {
		return
	}
	for ; x.nextOp < len(l.Ops) && l.Ops[x.nextOp].Kind != OpRequest; x.nextOp++ {
		if op := &l.Ops[x.nextOp]; x.skippingChain && op.Chained {
			op.Large, op.ReplyEnd = &Large{RolledBack: true, Skipped: true}, len(l.Out)
			continue
		}
		x.yieldLock()
		if op := &l.Ops[x.nextOp]; op.Cache != nil {
			x.m.o.OnCachedRead(op, nil, commandKeys(op.Spec, op.Args))
		}
		switch op := &l.Ops[x.nextOp]; {
		case op.Kind == OpReply:
			for _, reply := range op.ReadyReplies {
				l.Out = append(l.Out, reply...)
			}
		case len(l.Out) > inlineReplyBytesMax && !op.Spec.Keys.None(): // replies of commands without keys are short
			op.Deferred = &DeferredRead{Position: Position{x.space.Store.View().Revision(), x.space.TimeIn(op.DB, x.m.state.logTime)}}
		default:
			l.Out = x.runInlineRead(op).Append(l.Out, op.Proto)
		}
		l.Ops[x.nextOp].ReplyEnd, l.Ops[x.nextOp].Nanos = len(l.Out), x.lap()
	}
}

// runInlineRead runs a read at its position between the requests.
func (x *execution) runInlineRead(op *LocalOp) resp.Value {
	now := x.m.state.logTime
	x.view = x.space.View(op.DB, now, now, true)
	x.view.Seed, x.view.NoTouch = op.Seed, op.Discreet
	x.view.NotifyMisses(x.hasSubscribers, true)
	x.read.Reset(op.Args, &x.view, op.Proto)
	v, pinned := x.readOrPin(op.Spec, op)
	if pinned != nil {
		op.Deferred = &DeferredRead{Pinned: pinned}
	}
	return v
}

func (x *execution) runRead(spec *command.Spec) resp.Value {
	if !x.multiCommand {
		x.read.Budget.Reset(x.space.RequestSteps())
	}
	x.view.Reuse(x.loaded)
	v, err := x.m.runRead(&x.read, spec, x.replyLimit())
	x.loaded = x.view.Loaded()
	if err != nil && x.view.Need()&keyspace.NeedLong == 0 {
		if x.m.abortScratchRun(err); x.readLimitErr == nil && (command.IsLimit(err) || err == errReplyTooLong) {
			x.readLimitErr = err
		}
	}
	return v
}

// replyLimit returns how many bytes the reply to the current command may take; 0 means no limit.
func (x *execution) replyLimit() int64 {
	limit := x.m.replyMax()
	if limit > 0 && x.multiCommand {
		limit = max(limit-int64(x.replyBytes), 1)
	}
	return limit
}

// shortReplyMax is the length up to which the reply to a write is always built.
const shortReplyMax = 1 << 10

// limitReply returns the reply to a write, or an error if it is too long for this node. In apply
// the write still takes effect, as on the other members.
func (x *execution) limitReply(v resp.Value) resp.Value {
	limit, batchMax := x.replyLimit(), x.m.o.BatchReplyBytesMax
	if limit > 0 && v.Longer(limit) || batchMax > 0 && int64(len(x.local.Out)) > batchMax {
		x.m.abortScratchRun(errReplyTooLong)
		return command.ErrorReply(errReplyTooLong)
	}
	return v
}

// request executes the next request as one transaction. It encodes the reply, which may alias the
// store's memory, before the next request can change that.
func (x *execution) request(i int) error {
	var op *LocalOp
	if l := x.local; l != nil {
		if x.nextOp == len(l.Ops) {
			panic(fmt.Sprintf("sm: batch %d has %d requests, more than the replies waited for", x.h.Number, x.h.Count))
		}
		op = &l.Ops[x.nextOp]
		x.nextOp++
	}
	tx := x.space.Begin(x.m.batch, x.m.state.logTime, x.h.Seed+uint64(i)*seedStep)
	tx.SetTTLBase(min(x.h.Now, wallMax))
	if x.m.source.Active() {
		tx.SetReadOnly()
	}
	slots := x.space.Slots()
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
	if users := x.space.TakeUserChanges(); users != nil && x.m.o.OnUsers != nil {
		x.m.o.OnUsers(users, false)
	}
	x.loaded = append(x.loaded, tx.Loaded()...)
	if changed && tx.Since(keyspace.SemanticsOfOrigins) {
		x.space.RecordOrigin(rev, x.m.state.logTime, x.origin(), x.node)
	}
	x.announce(changes, op)
	if op != nil {
		op.ReplyEnd = len(x.local.Out)
		x.m.Lookups.Add(tx.Lookups())
		if changed {
			op.Rev = rev
		}
		x.timeRequest(op)
	}
	return nil
}

// announce passes on changes that are final. It overwrites the list.
func (x *execution) announce(changes []mvcc.Change, op *LocalOp) {
	if t := x.space.Slots(); t != nil {
		x.afterShardRequest(t, changes, op)
	}
	if len(changes) > 0 && (x.kind == requestResult || x.kind == requestLongResult || changes[0].Keyspace == mvcc.StagingSpace) {
		changes = x.m.withoutStagedKeys(changes)
	}
	if len(changes) > 0 && x.m.o.OnCommit != nil {
		x.m.o.OnCommit(changes, op)
	}
}

// seedStep separates the random numbers of a batch's requests. It is odd, and differs from the step
// that keyspace uses.
const seedStep = 0xd1342543de82ef95

func (x *execution) transact(tx *keyspace.Tx, op *LocalOp) error {
	kind, client := x.d.kind()
	if client != nil {
		x.client = client
	}
	x.replyBytes, x.writeLimitErr, x.readLimitErr = 0, nil, nil
	defer func() { x.multiCommand = false }()
	if kind == requestChainFirst || kind == requestChainNext {
		return x.chained(tx, op, kind == requestChainFirst)
	}
	return x.dispatch(tx, op, kind)
}

// dispatch runs the request whose kind was just read.
func (x *execution) dispatch(tx *keyspace.Tx, op *LocalOp, kind byte) error {
	x.kind, x.multiCommand = kind, kind != requestCommand
	switch {
	case x.d.bad:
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

func (x *execution) singleCommand(tx *keyspace.Tx, op *LocalOp) error {
	var db uint32
	db, x.args = x.d.command(x.args[:0])
	if x.d.bad {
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
		x.flushReplyPiece(op, len(x.local.Out))
	case x.m.onScratch && v.Longer(pieceBytes): // otherwise apply would have to copy it
		op.LongReply = &LongReply{Pieces: v.Pieces(op.Proto)}
	default:
		x.local.Out = v.Append(x.local.Out, op.Proto)
	}
	x.notifyBlocked(op, mustBlock(x.handlerErr, op.IsRetry))
	return nil
}

func (x *execution) notifyBlocked(op *LocalOp, blocked bool) {
	if op.Blocked = blocked; blocked && x.m.o.OnBlocked != nil {
		x.m.o.OnBlocked(op)
	}
}

// command runs x.args in tx. It returns an error if the entry cannot be applied; errors of the
// command itself are replies.
func (x *execution) command(tx *keyspace.Tx, op *LocalOp) (resp.Value, error) {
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
	if x.multiCommand && spec.Flags&(command.Internal|command.AllowInMulti) == command.Internal {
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
	if x.m.onScratch {
		spec.BeginOnScratch(tx.Scratch())
	}
	proto := resp.RESP2
	x.write.CountSubscribers, x.write.DiscardReply = nil, op == nil
	if op != nil {
		proto = op.Proto
		x.write.CountSubscribers = x.m.o.CountSubscribers
	}
	if spec.Write != nil {
		x.wrote = true
		x.write.Reset(x.args, tx, proto)
		var v resp.Value
		if x.write.Cached = nil; op != nil && op.Cache != nil {
			x.write.Cached = &command.CachedReads{}
		}
		x.op, x.write.Deferrer = op, x
		if v, x.handlerErr = x.m.runWrite(&x.write, spec); x.deferredRead != nil && v.IsError() {
			x.deferredRead.Unpin()
			x.deferredRead = nil
		}
		if x.op = nil; x.handlerErr != nil && x.writeLimitErr == nil && command.IsLimit(x.handlerErr) && !x.write.IsReadInWrite(spec) {
			x.writeLimitErr = x.handlerErr
		}
		if x.write.Denials != nil {
			x.m.notifyDenials(op, &x.write.Caller)
		}
		if x.write.Cached != nil {
			x.noteCachedReadsOfWrite(tx, op, spec)
		}
		if op != nil && v.Longer(shortReplyMax) {
			v = x.limitReply(v)
		}
		return v, nil
	}
	if x.exceedsAttemptReplies(tx, spec) || op == nil {
		return resp.None, nil // no client waits for this read
	}
	if op.Cache != nil {
		x.noteCachedRead(tx, op, spec, tx.Progress())
	}
	x.view = tx.View()
	x.view.NotifyMisses(x.hasSubscribers, true)
	x.read.Reset(x.args, &x.view, proto)
	return x.queuedRead(spec, op), nil
}

// lookup finds the declaration of a command. Servers propose only commands that they know, so an
// unknown one was proposed by a newer version. Consecutive commands often have the same name, so
// the last result is cached.
func (x *execution) lookup(args [][]byte) (*command.Spec, error) {
	if x.lastSpec == nil || string(args[0]) != string(x.lastName) {
		if x.lastSpec = x.m.o.Table.Lookup(args[0]); x.lastSpec != nil {
			x.lastName = append(x.lastName[:0], args[0]...)
		}
	}
	spec := x.lastSpec
	if spec != nil && len(spec.Sub) > 0 && len(args) > 1 {
		spec = spec.Lookup(args[1])
	}
	if spec == nil || spec.IsSession() {
		return nil, fmt.Errorf("sm: command %.64q, which cannot be applied: %w", args[0], ErrNewer)
	}
	return spec, nil
}

// clock executes ClockCommand.
func (x *execution) clock() resp.Value {
	x.write.Reset(x.args, nil, resp.RESP2)
	if x.write.Len() != 2 {
		return command.WrongArity(ClockCommand)
	}
	wall, err := x.write.Int(1)
	if err != nil {
		return command.ErrorReply(err)
	}
	if wall > wallMax {
		return resp.Error("ERR no wall clock shows that")
	}
	x.m.advanceLogTime(wall, max(0, wall-x.m.state.logTime))
	return resp.OK()
}
