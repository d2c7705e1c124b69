package sm

import (
	"fmt"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// ClockCommand is the internal command that sets log time to the wall clock, at a start: " CLOCK wall-ms".
const ClockCommand = " CLOCK"

// machineCommands are the internal commands on the machine's own state; those on keys are in package command. An error stops the node.
var machineCommands = map[string]func(*execution, *keyspace.Tx) (resp.Value, error){
	ClockCommand:     func(x *execution, _ *keyspace.Tx) (resp.Value, error) { return x.clock(), nil },
	AlarmCommand:     func(x *execution, _ *keyspace.Tx) (resp.Value, error) { return x.alarm(), nil },
	MemberCommand:    func(x *execution, _ *keyspace.Tx) (resp.Value, error) { return x.member(), nil },
	SemanticsCommand: func(x *execution, _ *keyspace.Tx) (resp.Value, error) { return x.raise() },
	FollowCommand:    func(x *execution, tx *keyspace.Tx) (resp.Value, error) { return x.follow(tx), nil },
	TakeCommand:      func(x *execution, tx *keyspace.Tx) (resp.Value, error) { return x.take(tx), nil },
	SlotsCommand:     func(x *execution, tx *keyspace.Tx) (resp.Value, error) { return x.changeSlots(tx), nil },
	SweepCommand:     func(x *execution, tx *keyspace.Tx) (resp.Value, error) { return x.sweep(tx), nil },
	RelayedCommand:   func(x *execution, tx *keyspace.Tx) (resp.Value, error) { return x.relayed(tx), nil },
}

// wallMax is the end of the year 9999: deadlines reckoned from a later log time might overflow.
const wallMax = 253402300799999

// execution runs the requests of one batch. A Machine has one, so that its buffers are used again.
type execution struct {
	m     *Machine
	space *keyspace.Space
	d     decoder
	h     Header
	local *Local // nil: no replies
	next  int    // of local.Ops

	fault     error // that the handler of the last command returned
	limit     error // the first limit that a write of the present request has exceeded, alike on all members
	readLimit error // the same for its reads, which only this node knows
	undone    bool  // the present request is a trial that was undone
	skipping  bool  // a request of the present chain was undone, so the later ones are skipped
	locked    bool  // the store's lock is held
	held      int   // ops since it was taken
	since     int   // value of made when it was taken
	listening bool  // this node may have subscribers for messages and notifications
	wrote     bool  // the present MULTI block may have changed something
	replied   int   // bytes of replies to the present MULTI block so far
	follows   bool  // the present request is of kind requestFollowed
	strings   int64 // bytes of the strings that the reads of the present block return: see exceedsTrialReplies
	kind      byte  // of the present request
	queue     bool  // the present request may have several commands; those that cannot be undone are not allowed there

	args  [][]byte
	name  []byte        // of the command that was looked up last,
	spec  *command.Spec // and its declaration
	ahead prefetcher
	read  command.ReadCall
	write command.WriteCall
	view  keyspace.View
	row   []byte
	op    *LocalOp // of the write that runs
	gap   *LocalOp // the read that makes the reply to the last command later, or nil
	edits []mvcc.Edit

	client []byte // name of the client of the present request; nil if it is not known
	node   string // name of the node that proposed the batch
	own    []byte // buffer for names that origin makes

	loaded []mvcc.Loaded // values that the entry has read from the disk

	deferCachedReads bool         // the request is a trial, or runs on a fork: see cached.go
	cachedReads      []cachedRead // collected while deferCachedReads is set
}

// run executes the batch whose header was just read. It releases the store's lock now and then for readers.
func (x *execution) run(h Header, local *Local) error {
	x.space = x.m.home.Load().space
	x.h, x.local, x.next = h, local, 0
	x.client, x.node, x.skipping = nil, x.m.nameOf(h.Node), false
	x.lock()
	x.m.advance(h.Now, clockStepMax)
	x.listening = x.m.o.Listening != nil && x.m.o.Listening()
	x.space.Hear(x.listening)
	x.held, x.since = 0, x.made()
	x.riders()
	for i := range h.Count {
		x.turn()
		if i%mvcc.PrefetchMax == 0 {
			x.prefetch(h.Count - i)
		}
		if err := x.request(i); err != nil {
			x.unlock()
			return fmt.Errorf("request %d of %d: %w", i+1, h.Count, err)
		}
		x.riders()
	}
	x.warm()
	x.unlock()
	if x.d.left() > 0 {
		return fmt.Errorf("%w: %d bytes behind its %d requests", errDamaged, x.d.left(), h.Count)
	}
	if local != nil && x.next < len(local.Ops) {
		panic(fmt.Sprintf("sm: batch %d has %d requests, fewer than the replies waited for", h.Number, h.Count))
	}
	x.local, x.space, x.d.b, x.client = nil, nil, nil, nil
	if cap(x.args) > argsKeepMax {
		x.args = nil
	}
	clear(x.args[:cap(x.args)])
	return nil
}

// turn is called before each op. It releases the store's lock for readers after many ops, or long ones.
func (x *execution) turn() {
	if x.held >= lockRequestsMax || x.made()-x.since > lockBytesMax {
		x.unlock()
		x.held, x.since = 0, x.made()
		x.lock()
	}
	x.held++
}

// made returns how many bytes the batch has written, with those of its replies.
func (x *execution) made() int {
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

// riders makes the replies that need no request of the entry, up to the next one that does.
func (x *execution) riders() {
	l := x.local
	if l == nil {
		return
	}
	for ; x.next < len(l.Ops) && l.Ops[x.next].Kind != OpRequest; x.next++ {
		if op := &l.Ops[x.next]; x.skipping && op.Chained {
			op.Large, op.End = &Large{Undone: true, Skipped: true}, len(l.Out)
			continue
		}
		x.turn()
		if op := &l.Ops[x.next]; op.Cache != nil {
			x.m.o.Cached(op, nil, commandKeys(op.Spec, op.Args))
		}
		switch op := &l.Ops[x.next]; {
		case op.Kind == OpReply:
			for _, reply := range op.Ready {
				l.Out = append(l.Out, reply...)
			}
		case len(l.Out) > ridersBytesMax && !op.Spec.Keys.None(): // replies of commands without keys are short
			op.Late = &LateRead{Place: Place{x.space.Store.View().Revision(), x.space.TimeIn(op.DB, x.m.state.logTime)}}
		default:
			l.Out = x.ride(op).Append(l.Out, op.Proto)
		}
		l.Ops[x.next].End = len(l.Out)
	}
}

// ride runs a read at its place between the requests.
func (x *execution) ride(op *LocalOp) resp.Value {
	now := x.m.state.logTime
	x.view = x.space.View(op.DB, now, now, true)
	x.view.Seed, x.view.Discreet = op.Seed, op.Discreet
	x.view.TellMisses(x.listening, true)
	x.read.Reset(op.Args, &x.view, op.Proto)
	v, kept := x.readOrKeep(op.Spec, op)
	if kept != nil {
		op.Late = &LateRead{Kept: kept}
	}
	return v
}

func (x *execution) runRead(spec *command.Spec) resp.Value {
	if !x.queue {
		x.read.Budget.Reset(x.space.RequestSteps())
	}
	x.view.Reuse(x.loaded)
	v, err := x.m.runRead(&x.read, spec, x.replyRoom())
	x.loaded = x.view.Loaded()
	if err != nil && x.view.Need()&keyspace.NeedLong == 0 {
		if x.m.abortFork(err); x.readLimit == nil && (command.IsLimit(err) || err == errReplyTooLong) {
			x.readLimit = err
		}
	}
	return v
}

// replyRoom returns how many bytes the reply to the present command may take; 0 is any number.
func (x *execution) replyRoom() int64 {
	most := x.m.replyMax()
	if most > 0 && x.queue {
		most = max(most-int64(x.replied), 1)
	}
	return most
}

// shortReplyMax is the length up to which the reply to a write is always made.
const shortReplyMax = 1 << 10

// fitting returns the reply to a write, or an error if it is too long for this node. In apply the write stays, as on the other members.
func (x *execution) fitting(v resp.Value) resp.Value {
	room, batchMax := x.replyRoom(), x.m.o.RepliesMax
	if room > 0 && v.Longer(room) || batchMax > 0 && int64(len(x.local.Out)) > batchMax {
		x.m.abortFork(errReplyTooLong)
		return command.ErrorReply(errReplyTooLong)
	}
	return v
}

// request executes the next request as one transaction. It encodes the reply, which may alias the store's memory, before the next request can change that.
func (x *execution) request(i int) error {
	var op *LocalOp
	if l := x.local; l != nil {
		if x.next == len(l.Ops) {
			panic(fmt.Sprintf("sm: batch %d has %d requests, more than the replies waited for", x.h.Number, x.h.Count))
		}
		op = &l.Ops[x.next]
		x.next++
	}
	tx := x.space.Begin(x.m.batch, x.m.state.logTime, x.h.Seed+uint64(i)*seedStep)
	tx.CountFrom(min(x.h.Now, wallMax))
	if x.m.follow.Active() {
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
	if users := x.space.TakeUserChanges(); users != nil && x.m.o.Users != nil {
		x.m.o.Users(users, false)
	}
	x.loaded = append(x.loaded, tx.Loaded()...)
	if changed && tx.Since(keyspace.SemanticsOfOrigins) {
		x.space.NoteOrigin(rev, x.m.state.logTime, x.origin(), x.node)
	}
	x.announce(changes, op)
	if op != nil {
		op.End = len(x.local.Out)
		x.m.Lookups.Add(tx.Lookups())
		if changed {
			op.Rev = rev
		}
	}
	return nil
}

// announce passes on changes that are final. It overwrites the list.
func (x *execution) announce(changes []mvcc.Change, op *LocalOp) {
	if t := x.space.Slots(); t != nil {
		x.endInShard(t, changes, op)
	}
	if len(changes) > 0 && (x.kind == requestResult || x.kind == requestLongResult || changes[0].Keyspace == mvcc.DraftSpace) {
		changes = x.m.withoutDrafts(changes)
	}
	if len(changes) > 0 && x.m.o.OnCommit != nil {
		x.m.o.OnCommit(changes, op)
	}
}

// seedStep separates the random numbers of a batch's requests. It is odd, and differs from the step that keyspace uses.
const seedStep = 0xd1342543de82ef95

func (x *execution) transact(tx *keyspace.Tx, op *LocalOp) error {
	kind, client := x.d.kind()
	if client != nil {
		x.client = client
	}
	x.replied, x.limit, x.readLimit = 0, nil, nil
	defer func() { x.queue = false }()
	if kind == requestChainFirst || kind == requestChainNext {
		return x.chained(tx, op, kind == requestChainFirst)
	}
	return x.dispatch(tx, op, kind)
}

// dispatch runs the request whose kind was just read.
func (x *execution) dispatch(tx *keyspace.Tx, op *LocalOp, kind byte) error {
	x.kind, x.queue = kind, kind != requestCommand
	switch {
	case x.d.bad:
		return errDamaged
	case kind == requestCommand:
		return x.single(tx, op)
	case kind == requestMulti:
		if t := tx.Slots(); t != nil && x.refusesMulti(t, op) {
			return nil
		}
		return x.multi(tx, op)
	case kind == requestFollowed:
		return x.followed(tx, op)
	case requestTrial <= kind && kind <= requestRemoval:
		return x.large(tx, op)
	}
	return fmt.Errorf("sm: request of kind %d, which is unknown: %w", kind, ErrNewer)
}

func (x *execution) single(tx *keyspace.Tx, op *LocalOp) error {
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
	case x.gap != nil:
		x.piece(op, len(x.local.Out))
	case x.m.forked && v.Longer(pieceBytes): // or apply would have to copy it
		op.Long = &LongReply{Pieces: v.Pieces(op.Proto)}
	default:
		x.local.Out = v.Append(x.local.Out, op.Proto)
	}
	x.tellBlocked(op, blocks(x.fault, op.Again))
	return nil
}

func (x *execution) tellBlocked(op *LocalOp, blocked bool) {
	if op.Blocked = blocked; blocked && x.m.o.Blocked != nil {
		x.m.o.Blocked(op)
	}
}

// command runs x.args in tx. It returns an error if the entry cannot be applied; errors of the command itself are replies.
func (x *execution) command(tx *keyspace.Tx, op *LocalOp) (resp.Value, error) {
	x.fault = nil
	if name := x.args[0]; len(name) > 0 && name[0] == ' ' {
		if run := machineCommands[string(name)]; run != nil {
			return run(x, tx)
		}
	}
	spec, err := x.lookup(x.args)
	if err != nil {
		return resp.None, err
	}
	if x.queue && spec.Flags&(command.Internal|command.Undoable) == command.Internal {
		return resp.None, fmt.Errorf("sm: command %q in a MULTI block, where it cannot be applied", spec.Name)
	}
	if !spec.Arity.Allows(len(x.args)) {
		return command.WrongArity(spec.Name), nil
	}
	if refusal := x.refuses(spec); !refusal.IsNone() {
		return refusal, nil
	}
	if t := tx.Slots(); t != nil {
		if refusal := x.misplaced(t, tx.Database(), spec); !refusal.IsNone() {
			return refusal, nil
		}
	}
	if x.m.forked {
		spec.BeginOn(tx.Fork())
	}
	proto := resp.RESP2
	x.write.Audience, x.write.Unheard = nil, op == nil
	if op != nil {
		proto = op.Proto
		x.write.Audience = x.m.o.Audience
	}
	if spec.Write != nil {
		x.wrote = true
		x.write.Reset(x.args, tx, proto)
		var v resp.Value
		if x.write.Cached = nil; op != nil && op.Cache != nil {
			x.write.Cached = &command.CachedReads{}
		}
		x.op, x.write.Later = op, x
		if v, x.fault = x.m.runWrite(&x.write, spec); x.gap != nil && v.IsError() {
			x.gap.DropKept()
			x.gap = nil
		}
		if x.op = nil; x.fault != nil && x.limit == nil && command.IsLimit(x.fault) && !x.write.IsReadInWrite(spec) {
			x.limit = x.fault
		}
		if x.write.Denials != nil {
			x.m.tellDenials(op, &x.write.Caller)
		}
		if x.write.Cached != nil {
			x.noteCachedReadsOfWrite(tx, op, spec)
		}
		if op != nil && v.Longer(shortReplyMax) {
			v = x.fitting(v)
		}
		return v, nil
	}
	if x.exceedsTrialReplies(tx, spec) || op == nil {
		return resp.None, nil // no client waits for this read
	}
	if op.Cache != nil {
		x.noteCachedRead(tx, op, spec, tx.Progress())
	}
	x.view = tx.View()
	x.view.TellMisses(x.listening, true)
	x.read.Reset(x.args, &x.view, proto)
	return x.queuedRead(spec, op), nil
}

// lookup finds the declaration of a command. Servers propose only commands that they know, so an unknown one was proposed by a newer version. Many a
// command has the same name as the one before, so that one is kept.
func (x *execution) lookup(args [][]byte) (*command.Spec, error) {
	if x.spec == nil || string(args[0]) != string(x.name) {
		if x.spec = x.m.o.Table.Lookup(args[0]); x.spec != nil {
			x.name = append(x.name[:0], args[0]...)
		}
	}
	spec := x.spec
	if spec != nil && len(spec.Sub) > 0 && len(args) > 1 {
		spec = spec.Lookup(args[1])
	}
	if spec == nil || spec.IsSession() {
		return nil, fmt.Errorf("sm: command %.64q, which cannot be applied: %w", args[0], ErrNewer)
	}
	return spec, nil
}

// clock is ClockCommand.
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
	x.m.advance(wall, max(0, wall-x.m.state.logTime))
	return resp.OK()
}
