package clients

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/large"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// multi is a transaction between MULTI and EXEC, whose commands are being queued.
type multi struct {
	ops    []queued
	bytes  int
	args   int
	growth int64 // bytes that its commands may add to the data
	looks  bool  // a session command among ops may read data, so EXEC waits for earlier writes
	dirty  bool  // a command was refused, so EXEC aborts
}

type queued struct {
	entry *entry
	args  [][]byte
}

// transactions returns the declarations of MULTI, EXEC and the commands that go with them.
func transactions() []sessionCommand {
	immediate := command.Fast | command.Loading | command.Stale | command.AllowBusy
	return []sessionCommand{
		{Spec: command.Spec{Name: "MULTI", Summary: "Starts a transaction.", Since: "1.2.0", Group: "transactions", Complexity: "O(1)",
			Arity: command.Exactly(1), Flags: immediate | command.NoScript | command.Immediate, ACL: acl.Transaction}, Run: startMulti},
		{Spec: command.Spec{Name: "EXEC", Summary: "Executes all commands in a transaction.", Since: "1.2.0", Group: "transactions",
			Complexity: "Depends on commands in the transaction", Arity: command.Exactly(1), Flags: command.Loading | command.Stale | command.NoScript | command.SkipSlowlog, ACL: acl.Transaction}, Run: executeMulti},
		{Spec: command.Spec{Name: "DISCARD", Summary: "Discards a transaction.", Since: "2.0.0", Group: "transactions",
			Complexity: "O(N), when N is the number of queued commands", Arity: command.Exactly(1), Flags: immediate | command.NoScript, ACL: acl.Transaction}, Run: discard},
		{Spec: command.Spec{Name: "WATCH", Syntax: "key [key ...]", Summary: "Monitors changes to keys to determine the execution of a transaction.", Since: "2.2.0", Group: "transactions",
			Complexity: "O(1) for every key.", Arity: command.AtLeast(2), Keys: command.KeysFromTo(1, -1, 1), Flags: immediate | command.NoScript, ACL: acl.Transaction}, Run: watchKeys},
		{Spec: command.Spec{Name: "WATCHREV", Syntax: "key revision [key revision ...]", Summary: "Makes the next transaction depend on the revisions of keys.", Since: "redoubt", Group: "redoubt",
			Complexity: "O(1) for every key.", Arity: command.AtLeast(3), Keys: command.KeysFromTo(1, -1, 2), Flags: immediate | command.NoScript | command.Immediate, ACL: acl.Transaction}, Run: watchRevisions},
		{Spec: command.Spec{Name: "UNWATCH", Summary: "Forgets about watched keys of a transaction.", Since: "2.2.0", Group: "transactions", Complexity: "O(1)",
			Arity: command.Exactly(1), Flags: immediate | command.NoScript, ACL: acl.Transaction}, Run: unwatch}, // not Immediate: an earlier WATCH may still wait for its view
	}
}

// runsInMulti reports whether a command runs at once inside MULTI instead of being queued.
func runsInMulti(e *entry) bool {
	switch e.name {
	case "multi", "exec", "discard", "watch", "watchrev", "quit", "reset":
		return true
	}
	return false
}

func startMulti(s *Session, _ [][]byte) resp.Value {
	if s.multi != nil {
		return resp.Error("ERR MULTI calls can not be nested")
	}
	s.multi = &multi{}
	s.info.multi.Store(0)
	return resp.OK()
}

// abortMulti is called when a command was refused. If a transaction is being queued, its EXEC will fail.
func (s *Session) abortMulti() {
	if s.multi != nil {
		s.multi.dirty = true
	}
}

// endsMulti reports whether a command ends the transaction even if it is refused. EXEC does, for example with too many arguments.
func endsMulti(args [][]byte) bool { return strings.EqualFold(string(args[0]), "EXEC") }

// endedBy returns the reply to a command that was refused because of fault. If the command is EXEC, it also ends the transaction.
func (s *Session) endedBy(args [][]byte, fault resp.Value) resp.Value {
	if !endsMulti(args) {
		return fault
	}
	s.endMulti()
	return command.ExecAbort(fault)
}

// queue adds a command to the transaction and replies.
func (s *Session) queue(e *entry, args [][]byte) {
	m := s.multi
	if m.dirty { // EXEC will abort. Keeping nothing more limits the memory of a client that ignores the replies
		s.reply(queuedReply)
		return
	}
	if e.Flags&command.Long != 0 && e.Write == nil && e.Read == nil {
		m.dirty = true
	}
	m.ops = append(m.ops, queued{e, argv.Clone(args)})
	s.info.multi.Store(int32(len(m.ops)))
	m.bytes += sm.RequestSize(args)
	m.args += len(args)
	s.info.queued.Store(int64(m.bytes))
	m.growth += commit.Growth(e.Spec, args)
	m.looks = m.looks || e.IsSession() && e.Flags&command.Immediate == 0
	if limit := s.svc.limits.Load().Request; limit > 0 && int64(m.bytes+s.watchedBytes) > limit {
		m.dirty = true
		s.reply(resp.Error("ERR transaction is larger than max-request-size"))
		return
	}
	s.replyQueued()
}

func (s *Session) endMulti() {
	s.multi, s.watched = nil, nil
	s.info.multi.Store(-1)
	s.info.queued.Store(0)
	s.watchedBytes = 0
	s.info.watch.Store(0)
}

func discard(s *Session, _ [][]byte) resp.Value {
	if s.multi == nil {
		return resp.Error("ERR DISCARD without MULTI")
	}
	s.endMulti()
	return resp.OK()
}

// executeMulti makes one request of the queued commands. Session commands run now, and their replies keep their
// places in the reply of the transaction. SELECT applies to the commands after it.
func executeMulti(s *Session, _ [][]byte) resp.Value {
	m := s.multi
	switch {
	case m == nil:
		return resp.Error("ERR EXEC without MULTI")
	case m.dirty:
		s.endMulti()
		return errExecAbort
	}
	guards := s.watched
	s.endMulti()
	if len(m.ops) == 0 && len(guards) == 0 {
		return resp.Array()
	}
	if r := s.refuseTransaction(m); !r.IsNone() {
		return r
	}
	s.exec = &execution{queued: m.ops, guards: guards, ops: make([]sm.Op, len(m.ops)), growth: m.growth, bytes: m.memory(), db: s.db}
	s.executing += s.exec.bytes
	return s.goOn()
}

// execution is an EXEC in progress. First the session commands of the transaction run one after the other. Some of
// them are answered later, and the next one waits for that. Then all other commands go into the log as one request.
type execution struct {
	queued []queued
	guards []sm.Guard
	ops    []sm.Op
	costs  slotCosts
	next   int // index in queued of the next command
	growth int64
	bytes  int    // memory of the queued commands
	db     uint32 // database selected before EXEC
}

// executed is a transaction whose request is staged and whose reply has not come yet.
type executed struct {
	ops   []queued
	bytes int
	waits bool   // the session waits for the reply: if the transaction has no effect, SELECT is undone
	db    uint32 // database selected before EXEC
}

// goOn runs the session commands of the transaction until one has to wait. When all are done, it stages the request.
// It returns None, unless the transaction is aborted.
func (s *Session) goOn() resp.Value {
	x := s.exec
	for ; x.next < len(x.queued); x.next++ {
		q := x.queued[x.next]
		if r := s.stillAllowed(q); !r.IsNone() {
			x.ops[x.next].Raw = r.Append([]byte{}, s.proto)
			continue
		}
		if !q.entry.IsSession() {
			x.ops[x.next] = sm.Op{DB: s.db, Args: s.asUser(q.entry, q.args)}
			continue
		}
		start := s.svc.mono()
		if !x.costs.admits(q.entry, start) {
			s.exec, s.executing = nil, s.executing-x.bytes
			s.selects(x.db)
			return command.ExecAbort(errSlots)
		}
		v := s.guarded(q.entry, q.args)
		if s.waiting {
			s.late = newLate(q.entry, q.args, start)
			return resp.None
		}
		s.svc.account(s, q.entry, q.args, s.svc.mono()-start, v.IsError())
		x.ops[x.next].Raw = v.Append([]byte{}, s.proto)
		x.costs.bytes += len(x.ops[x.next].Raw)
		x.costs.loop += s.svc.mono() - start
	}
	s.exec = nil
	s.waiting = s.db != x.db
	s.executed = append(s.executed, executed{x.queued, x.bytes, s.waiting, x.db})
	if s.large.way == large.Beside || s.pendingReads > 0 {
		s.payQueued(queuedReply)
	}
	if s.large.way == large.Beside {
		op := sm.LocalOp{Ready: slots(x.ops), Patient: true}
		s.keepsOp(&op)
		s.stageBeside(sm.Job{Request: sm.AppendMulti(nil, x.guards, x.ops), Op: op})
		return resp.None
	}
	s.stageQueued()
	s.beginRequest()
	s.loop.stage.body = sm.AppendMulti(s.loop.stage.body, x.guards, x.ops)
	op := s.endRequest()
	op.Ready, op.Patient = slots(x.ops), true
	s.keepsOp(op)
	s.loop.stage.claim = s.svc.writer.Claim(s.loop.stage.claim, x.growth)
	s.pendingWrites++
	for i, q := range x.queued {
		s.loop.stageBehind(q.entry, q.args, x.ops[i].DB)
	}
	return resp.None
}

// slotDone takes the late reply of a session command in a transaction, and goes on with the next command.
func (s *Session) slotDone(v resp.Value) {
	x := s.exec
	x.ops[x.next].Raw = v.Append([]byte{}, s.proto)
	x.costs.bytes += len(x.ops[x.next].Raw)
	x.next++
	s.reply(s.goOn())
}

// refuseTransaction repeats the checks whose result may have changed since the commands were queued: whether writes are
// possible, and whether there is room for more data. It returns None if the transaction may run.
func (s *Session) refuseTransaction(m *multi) resp.Value {
	for _, q := range m.ops {
		if q.entry.Write != nil && s.svc.writer.Batcher.Busy() {
			return command.ExecAbort(commit.Busy)
		}
		if q.entry.Flags&command.DenyOOM == 0 {
			continue
		}
		if r := s.refusal(); !r.IsNone() {
			return command.ExecAbort(r)
		}
	}
	return resp.None
}

// slots returns the replies of a transaction that the server has already made, in order.
func slots(ops []sm.Op) (raw [][]byte) {
	for _, op := range ops {
		if op.Raw != nil {
			raw = append(raw, op.Raw)
		}
	}
	return raw
}

// watchKeys runs WATCH. It notes the revisions of the keys in a linearizable view.
func watchKeys(s *Session, args [][]byte) resp.Value {
	if s.multi != nil {
		return resp.Error("ERR WATCH inside MULTI is not allowed")
	}
	keys := argv.Clone(args[1:])
	var guards []sm.Guard
	op := readOp{db: s.db, run: func(view *keyspace.View) resp.Value {
		guards = make([]sm.Guard, 0, len(keys))
		for _, key := range keys {
			guards = append(guards, view.Guard(key))
		}
		if view.Need() != 0 { // the revisions may be wrong: the read is repeated, or fails
			guards = nil
		}
		return resp.OK()
	}}
	op.then = func(resp.Value) bool {
		s.watch(guards)
		return false
	}
	s.loop.queueRead(s, s.ownRead(op))
	return resp.None
}

// watch adds guards to the session. If WATCH names a key again, the key's first guard stays. Guards of WATCHREV are all kept.
func (s *Session) watch(guards []sm.Guard) {
	if len(guards) == 1 { // if each of thousands of WATCHes sorted all guards again, they would take seconds
		s.watchOne(guards[0])
	} else {
		s.watched = append(s.watched, guards...)
		slices.SortStableFunc(s.watched, compareGuards)
		s.watched = slices.CompactFunc(s.watched, func(a, b sm.Guard) bool { return !a.Exact && compareGuards(a, b) == 0 })
	}
	s.watchedBytes = 0
	for i := range s.watched {
		s.watchedBytes += len(s.watched[i].Key)
	}
	s.info.watch.Store(int32(len(s.watched)))
}

func (s *Session) watchOne(g sm.Guard) {
	at, there := slices.BinarySearchFunc(s.watched, g, compareGuards)
	if !there || g.Exact {
		s.watched = slices.Insert(s.watched, at, g)
	}
}

func compareGuards(a, b sm.Guard) int {
	order := cmp.Or(cmp.Compare(a.DB, b.DB), bytes.Compare(a.Key, b.Key))
	switch {
	case order != 0 || a.Exact == b.Exact:
		return order
	case a.Exact:
		return 1
	}
	return -1
}

func watchRevisions(s *Session, args [][]byte) resp.Value {
	if s.multi != nil {
		return resp.Error("ERR WATCHREV inside MULTI is not allowed")
	}
	if len(args)%2 == 0 {
		return command.WrongArity("watchrev")
	}
	guards := make([]sm.Guard, 0, len(args)/2)
	for i := 1; i < len(args); i += 2 {
		rev, ok := argv.Uint(args[i+1])
		if !ok {
			return argv.ErrNotInteger
		}
		g := sm.Guard{DB: s.db, Key: append([]byte(nil), args[i]...), Exact: true}
		g.Rev.Main = rev
		guards = append(guards, g)
	}
	s.watch(guards)
	return resp.OK()
}

func unwatch(s *Session, _ [][]byte) resp.Value {
	if s.multi == nil {
		s.watched, s.watchedBytes = nil, 0
		s.info.watch.Store(0)
	}
	return resp.OK()
}

// multiDone is called when the oldest transaction in progress has its reply. It adds the commands of the transaction to the statistics, each
// with an equal share of the average time of a request in the last batch. If there is no reply, or if it is null because a watched key has
// changed, no command ran.
func (s *Session) multiDone(reply []byte) {
	if len(s.executed) == 0 {
		return
	}
	x := s.executed[0]
	s.executing -= x.bytes
	if s.executed = s.executed[1:]; len(s.executed) == 0 {
		s.executed = nil
	}
	ran := len(reply) >= 2 && reply[0] == '*' && reply[1] != '-'
	if x.waits {
		s.waiting = false
		s.accountLate(resp.None)
		if !ran {
			s.selects(x.db)
		}
	}
	if !ran {
		return
	}
	for _, q := range x.ops {
		if !q.entry.IsSession() {
			s.svc.account(s, q.entry, q.args, s.svc.writer.ApplyTime()/int64(len(x.ops)), false)
		}
	}
}
