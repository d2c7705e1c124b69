package server

import (
	"bytes"
	"strings"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// run answers a session command. It runs on the session's loop and must not block. If the answer comes later, run calls session.wait and returns resp.None,
// and session.finish is called with the answer.
type run func(s *session, args [][]byte) resp.Value

// sessionCommand declares a command on the connection or the node, and not on keys.
type sessionCommand struct {
	command.Spec
	run run
	sub []sessionCommand // of a container; Spec.Sub is derived
}

// entry is one command as this server runs it.
type entry struct {
	*command.Spec
	name  string // lower case; "config|set" for a subcommand
	id    int    // its number in permissions
	run   run    // of a session command
	sub   []*entry
	stats *commandStats
	kind  uint64 // one bit, shared with few other commands: see window

	// A command may have several forms, which depend on its arguments; see form. The fields are nil if it does not have that form.
	reading *entry // stores nothing, such as SORT without STORE: see command.Spec.Stores
	waiting *entry // a read that waits: XREAD with BLOCK. Only this form has waits
	waits   bool
	quiets  *entry // runs a script that is declared to write nothing, and is not stored yet. Only this form is quiet
	quiet   bool
	changes *entry // a command on streams that reads the log of changes: see changes.go

	original []byte // the command's name in the log, if rename-command has given it another one; else nil
}

// bind makes the table and the entries of all commands on keys and of the session. A container may have subcommands of both kinds.
func bind(families [][]command.Spec, session [][]sessionCommand) (*command.Table, map[string]*entry) {
	var own []command.Spec
	runs := map[string]*sessionCommand{}
	for _, family := range session {
		for i := range family {
			c := &family[i]
			for _, sub := range c.sub {
				c.Spec.Sub = append(c.Spec.Sub, sub.Spec)
			}
			own = append(own, c.Spec)
			runs[c.Name] = c
		}
	}
	table := command.NewTable(append(families, own)...)
	entries := make(map[string]*entry, len(table.List()))
	for i, spec := range table.List() {
		entries[spec.Name] = newEntry(spec, strings.ToLower(spec.Name), 1<<(i%64), runs[spec.Name])
	}
	return table, entries
}

func newEntry(spec *command.Spec, name string, kind uint64, c *sessionCommand) *entry {
	e := &entry{Spec: spec, name: name, stats: new(commandStats), kind: kind}
	if r := spec.Reading(); r != nil {
		e.reading = &entry{Spec: r, name: name, stats: e.stats, kind: kind}
	}
	if spec.Read != nil && spec.Write == nil && spec.Flags&command.Blocking != 0 {
		e.waiting = &entry{Spec: spec, name: name, stats: e.stats, kind: kind, waits: true}
	}
	if spec.Quiet != nil {
		e.quiets = &entry{Spec: spec, name: name, stats: e.stats, kind: kind, quiet: true}
	}
	if c != nil {
		e.run = c.run
	}
	e.changes = changesForm(spec, e)
	for i := range spec.Sub {
		sub := &spec.Sub[i]
		child := newEntry(sub, name+"|"+strings.ToLower(sub.Name), kind, nil)
		if c != nil {
			for j := range c.sub {
				if c.sub[j].Name == sub.Name {
					child.run = c.sub[j].run
				}
			}
		}
		e.sub = append(e.sub, child)
	}
	return e
}

// form returns the form of the command that args ask for.
func (e *entry) form(args [][]byte) *entry {
	if e.changes != nil && e.ofChanges(args) {
		return e.changes
	}
	if e.waiting != nil && e.Waits(args) {
		return e.waiting
	}
	if e.reading != nil && e.ReadsOnly(args) {
		return e.reading
	}
	return e
}

// commandOf returns the command of that name in any case, or nil.
func (srv *Server) commandOf(name []byte) *entry {
	var upper [64]byte
	if len(name) > len(upper) {
		return nil
	}
	for i, c := range name {
		if 'a' <= c && c <= 'z' {
			c -= 'a' - 'A'
		}
		upper[i] = c
	}
	return srv.entries[string(upper[:len(name)])]
}

// commandOf is Server.commandOf with a cache of one name, since many commands have the same name as the one before.
func (l *loop) commandOf(name []byte) *entry {
	if l.last != nil && string(name) == string(l.lastName) {
		return l.last
	}
	e := l.srv.commandOf(name)
	if e != nil {
		l.last, l.lastName = e, append(l.lastName[:0], name...)
	}
	return e
}

// lookup returns the command that args run: e, which has the name in args[0], or one of its subcommands. If there is none, or it does not take so many
// arguments, lookup returns nil and the reply.
func (srv *Server) lookup(e *entry, args [][]byte) (*entry, resp.Value) {
	if e == nil || e.Flags&command.Internal != 0 {
		return nil, unknownCommand(args)
	}
	if len(e.sub) > 0 && len(args) > 1 {
		for _, sub := range e.sub {
			if is(args[1], sub.Name) { // as apply finds it: an entry that it does not know stops every member
				e = sub
				if !e.Arity.Allows(len(args)) {
					e.stats.rejected.Add(1)
					return nil, command.WrongArity(e.name)
				}
				return srv.inForce(e)
			}
		}
		if e.run == nil && e.Read == nil && e.Write == nil {
			return nil, unknownSubcommand(e.name, args[1])
		}
	}
	if !e.Arity.Allows(len(args)) {
		e.stats.rejected.Add(1)
		return nil, command.WrongArity(e.name)
	}
	return srv.inForce(e)
}

// unknownCommand quotes up to 128 bytes of name and arguments, as Redis does.
func unknownCommand(args [][]byte) resp.Value {
	var b strings.Builder
	for _, a := range args[1:] {
		if b.Len() >= 128 {
			break
		}
		b.WriteString("'" + clip(a, 128-b.Len()) + "' ")
	}
	return resp.Error("ERR unknown command '" + clip(args[0], 128) + "', with args beginning with: " + b.String())
}

func unknownSubcommand(name string, sub []byte) resp.Value {
	return resp.Error("ERR unknown subcommand '" + clip(sub, 128) + "'. Try " + strings.ToUpper(name) + " HELP.")
}

// clip returns the part of an argument that Redis shows in an error: at most n bytes, up to the first zero.
func clip(b []byte, n int) string {
	if i := bytes.IndexByte(b, 0); i >= 0 {
		b = b[:i]
	}
	if len(b) > n {
		b = b[:n]
	}
	return string(b)
}

// dispatch runs or queues one command. It returns false if the session has parked before the command, which is then offered again.
func (s *session) dispatch(args [][]byte) bool {
	srv := s.srv
	e, fault := srv.lookup(s.loop.commandOf(args[0]), args)
	if e == nil && isHTTP(args[0]) {
		srv.log.Warn("A client speaks HTTP, perhaps a web page that its reader knows nothing of. The connection is closed and nothing of it is run", "from", s.conn.Remote())
		s.close()
		return true
	}
	if e == nil {
		if s.pendingReads > 0 && endsMulti(args) { // a WATCH before it has not seen its keys yet
			s.parked = true
			return false
		}
		s.abortMulti()
		srv.stats.unknown.Add(1)
		s.reply(s.endedBy(args, fault))
		return true
	}
	if e.original != nil {
		args[0] = e.original // other nodes may call it by yet another name
	}
	if e = e.form(args); e.quiets != nil {
		e = srv.scriptForm(e, args)
	}
	if park := s.mustPark(e) || s.waitsForRoom(e, args); park {
		s.parked = true
		return false
	}
	if s.info.command.Load() != e { // storing costs more than loading, since other processors read the field
		s.info.command.Store(e)
	}
	if refusal := s.refuse(e, args); !refusal.IsNone() {
		s.abortMulti()
		e.stats.rejected.Add(1)
		s.reply(s.endedBy(args, refusal))
		return true
	}
	if e.RunsScript() {
		if r := s.refusal(); !r.IsNone() {
			args[0] = []byte(e.Short(!bytes.HasPrefix(r.Text(), []byte("OOM"))))
		}
	}
	if s.multi != nil && !runsInMulti(e) {
		s.queue(e, args)
		return true
	}
	s.route(e, args)
	return true
}

// isHTTP recognises the beginning of an HTTP request: its first line, or the header that every browser sends before a body.
func isHTTP(name []byte) bool { return is(name, "POST") || is(name, "HOST:") }

// mustPark reports whether the command has to wait for earlier replies, or for CLIENT UNPAUSE.
func (s *session) mustPark(e *entry) bool {
	if s.window.holds(s.pendingWrites+s.pendingReads, e.kind) {
		return true
	}
	if s.srv.pause.active() && s.srv.pause.stops(s, e) {
		return true
	}
	queued := s.multi != nil && !runsInMulti(e)
	switch {
	case queued || e.Flags&command.Immediate != 0:
		return false
	case e.Write != nil || e.name == "exec" && (s.multi == nil || !s.multi.looks):
		return s.pendingReads > 0
	case e.waits:
		return s.pendingWrites+s.pendingReads > 0 // in a batch it could not wait
	case e.Read != nil:
		return s.pendingWrites+s.pendingReads > 0 && e.Flags&command.Long != 0 // a ReadIndex of its own would overtake
	}
	return s.pendingWrites > 0 || s.pendingReads > 0
}

// route puts a command into the batch or with the turn's reads, or runs it if it is the session's.
func (s *session) route(e *entry, args [][]byte) {
	s.srv.show(s, e, args)
	switch {
	case e.waits:
		s.blockRead(e, args)
	case e.Write != nil && e.Flags&command.Blocking != 0 && e.Waits(args):
		s.block(e, args)
	case e.Write != nil:
		if !s.answerIdle(e, args) {
			s.stageCommand(e, args)
		}
	case e.Read != nil && s.pendingWrites > 0:
		s.stageRead(e, args)
	case e.Read != nil:
		op := readOp{entry: e, args: args, db: s.db, proto: s.proto, quiet: s.quietly(e), cache: s.keeps()}
		op.mute = s.owner() == any(&s.mutedMe)
		if e.Flags&command.Long != 0 {
			s.readLong(op)
			return
		}
		s.loop.queueRead(s, op)
	default:
		start := s.srv.mono()
		v := s.guarded(e, args)
		if s.waiting && s.exec == nil { // else it is EXEC, and one of its commands is late
			s.late = newLate(e, cloneArgs(args), start)
			return
		}
		s.srv.account(s, e, args, s.srv.mono()-start, v.IsError())
		s.reply(v)
	}
}

// readLong runs a walk over many keys on the pool, after a ReadIndex of its own. The session waits for it.
func (s *session) readLong(op readOp) {
	op.s, op.args = s, cloneArgs(op.args)
	s.pendingReads++
	s.parked = true
	begin := func(err error) {
		s.loop.post(func() {
			if err != nil {
				s.readDone(&op, noQuorum)
				return
			}
			s.again = append(s.again, op)
			s.goOnReading()
		})
	}
	if s.stale {
		begin(nil)
		return
	}
	s.srv.replica.ReadIndex(begin)
}

func cloneArgs(args [][]byte) [][]byte {
	var own readTurn
	return own.copyArgs(args)
}

// refuse returns the reply to a command that may not run now, for example without a password or memory, or none.
func (s *session) refuse(e *entry, args [][]byte) resp.Value {
	srv := s.srv
	if rights := s.rights(); rights != nil {
		if r := s.forbids(rights, e, args); !r.IsNone() {
			return r
		}
	}
	if srv.loading.Load() && e.Flags&command.Loading == 0 && !(s.stale && e.Read != nil && e.Write == nil) {
		return members.LoadingReply
	}
	if r := srv.refuseFollower(e); !r.IsNone() {
		return r
	}
	if e.Flags&command.Protected != 0 && !srv.allowed(s, e) {
		return protectedReply(e)
	}
	if e.Flags&command.NoMulti != 0 && s.multi != nil {
		return resp.Error("ERR Command not allowed inside a transaction")
	}
	if e.Flags&command.DenyOOM != 0 {
		if r := s.refusal(); !r.IsNone() {
			return r
		}
	}
	if e.Write != nil {
		if srv.batcher.Busy() {
			return busyReply
		}
		if limit := srv.limits.Load().Request; limit > 0 && int64(sm.RequestSize(args)) > limit {
			return resp.Error("ERR request is larger than max-request-size")
		}
	}
	if !s.mayRun(e) {
		return resp.Error("ERR Can't execute '" + e.name + "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context")
	}
	return resp.None
}
