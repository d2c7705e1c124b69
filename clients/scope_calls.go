package clients

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/internal/grouplog"
	"github.com/redoubt-db/redoubt/clients/internal/monitors"
	"github.com/redoubt-db/redoubt/clients/internal/peers"
	"github.com/redoubt-db/redoubt/clients/internal/registry"
	"github.com/redoubt-db/redoubt/clients/internal/waitorder"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/internal/pool"
	"github.com/redoubt-db/redoubt/keyspace/subscribers"
	"github.com/redoubt-db/redoubt/resp"
)

// This file has both ends of the commands that other members help to answer. The member that the
// client has asked checks the arguments and the permissions. Then it sends RAFT MEMBER-CALL with
// one of these requests:
//
//	CLIENT subcommand ...         for the applications' connections at that member
//	READ protocol user command    for a cursor or a running script; the reply is encoded in a string
//	INVALIDATE ...                see scope_redirect.go
//	WAITERS ...                   see package waitqueue
//	CATCH-UP                      see groupScope.catchUp
//	APPLIED, SYNCED               see replica_acks.go
//	MONITOR                       see package monitors
//	LOG, LOG-DIRECTIVES ...       see scope_logs.go

const catchUpVerb = "CATCH-UP"

// answerMember runs RAFT MEMBER-CALL. Members log in as an unrestricted user until they have a key.
func (g *groupScope) answerMember(s *Session, args [][]byte) resp.Value {
	switch {
	case s.rights() != nil && !g.svc.users.IsMembers(s.user()) && s.user() != g.svc.users.ShardsAccount:
		return resp.Error("NOPERM RAFT MEMBER-CALL is for the members of the group")
	case string(args[2]) != strconv.FormatUint(g.svc.replica.ID(), 10):
		return resp.Error("ERR this is another member")
	}
	s.info.isMemberCall.Store(true)
	switch request := args[3:]; {
	case len(request) == 0:
		return resp.OK()
	case argv.Is(request[0], peers.InvalidateVerb):
		return g.inboundLinks.deliver(s, request[1:])
	case argv.Is(request[0], waitorder.Verb):
		return g.svc.blockedClients.Receive(request[1:])
	case argv.Is(request[0], catchUpVerb):
		return continueAfter(s, g.catchUp, resp.OK)
	case argv.Is(request[0], appliedVerb), argv.Is(request[0], syncedVerb):
		return confirmWrites(s, argv.Is(request[0], syncedVerb))
	case argv.Is(request[0], monitors.Verb):
		return startMonitor(s, monitors.ForNode)
	case argv.Is(request[0], grouplog.Verb):
		return answerLog(g.svc, request[1:])
	case argv.Is(request[0], logDirectivesVerb):
		return setLogDirectives(g.svc, request[1:])
	case argv.Is(request[0], "READ") && len(request) > 4:
		return g.readForMember(s, argv.Clone(request[1:]))
	case localHandler(g.svc, request) == nil:
		return argv.ErrSyntax
	case argv.Is(request[1], "LIST"):
		return listClients(s, request, s.hides)
	case argv.Is(request[1], "KILL"):
		return g.killAt(s, nil, request)
	case argv.Is(request[1], "PAUSE"):
		return g.pauseAt(s, nil, request, clientPause)
	default:
		return localHandler(g.svc, request)(s, request)
	}
}

// localHandler returns the handler for one member of a command about other connections, or nil if
// args are no such command.
func localHandler(svc *Service, args [][]byte) run {
	if len(args) < 2 || !argv.Is(args[0], "CLIENT") {
		return nil
	}
	spec := svc.commands.Table.Lookup(args[0]).Lookup(args[1])
	if spec == nil || !spec.Arity.Allows(len(args)) {
		return nil
	}
	return map[string]run{
		"LIST": clientListAll, "KILL": clientKill, "UNBLOCK": clientUnblock, "PAUSE": clientPause, "UNPAUSE": clientUnpause,
	}[spec.Name]
}

// raftLocal runs RAFT LOCAL. The user needs the permission for the inner command too.
func raftLocal(s *Session, args [][]byte) resp.Value {
	args = slices.Clone(args[2:])
	e, errReply := s.svc.lookup(s.svc.commands.Find(args[0]), args)
	if e == nil {
		return errReply
	}
	if e.OriginalName != nil {
		args[0] = e.OriginalName
	}
	local := localHandler(s.svc, args)
	if local == nil {
		return resp.Error("ERR RAFT LOCAL takes CLIENT LIST, KILL, UNBLOCK, PAUSE or UNPAUSE")
	}
	if refusal := s.checkAllowed(e, args); !refusal.IsNone() {
		return refusal
	}
	return local(s, args)
}

// isMemberConn reports whether the client is another member. Any goroutine may call it.
func isMemberConn(s *Session) bool {
	return s.svc.users.IsMembers(s.user()) || s.info.isMemberCall.Load()
}

// hides reports whether a command of s for the whole group leaves a connection out. If the shards
// are one server, a client is listed only at its own node.
func (s *Session) hides(other *Session) bool {
	svc := s.svc
	return isMemberConn(other) || (other.sharding.proxy != nil || other.user() == svc.users.ShardsAccount) &&
		(s.user() == svc.users.ShardsAccount || svc.forwardsToShards && svc.node.Shards.IsOneServer())
}

func stringsOf(args [][]byte) []string {
	list := make([]string, len(args))
	for i, arg := range args {
		list[i] = string(arg)
	}
	return list
}

func (g *groupScope) listClients(s *Session, args [][]byte, _ run) resp.Value {
	v := listClients(s, args, s.hides)
	if v.IsError() {
		return v
	}
	members, request := g.peers.Others(), stringsOf(args)
	var ids []uint64
	if len(args) > 3 && argv.Is(args[2], "ID") {
		for _, id := range request[3:] {
			ids = append(ids, uint64(client.Number(id)))
		}
		members = g.peers.Owners(ids...)
	}
	return continueAfter(s, func() {
		v = resp.Verbatim(mergeClientLists(append(g.peers.Call(members, peers.CallTimeMax, request...), string(v.Text())), ids))
	}, func() resp.Value { return v })
}

// mergeClientLists returns the lines of ids in that order, or all lines by ID if ids is nil.
func mergeClientLists(lists []string, ids []uint64) string {
	type entry struct {
		id   uint64
		line string
	}
	var entries []entry
	for _, list := range lists {
		for line := range strings.Lines(list) {
			id, _, _ := strings.Cut(strings.TrimPrefix(line, "id="), " ")
			entries = append(entries, entry{uint64(client.Number(id)), line})
		}
	}
	byID := func(a, b entry) int { return cmp.Compare(a.id, b.id) }
	slices.SortFunc(entries, byID)
	var merged strings.Builder
	if ids == nil {
		for _, e := range entries {
			merged.WriteString(e.line)
		}
	}
	for _, id := range ids {
		if i, found := slices.BinarySearchFunc(entries, entry{id: id}, byID); found {
			merged.WriteString(entries[i].line)
		}
	}
	return merged.String()
}

func (g *groupScope) killClients(s *Session, args [][]byte, _ run) resp.Value {
	return g.killAt(s, g.peers.Others(), args)
}

// killAt runs CLIENT KILL here and at other members. When it replies, the subscriptions of the
// closed connections no longer count.
func (g *groupScope) killAt(s *Session, others []peers.Member, args [][]byte) resp.Value {
	f, errReply := killFilter(s, args)
	if !errReply.IsNone() {
		return errReply
	}
	others = slices.DeleteFunc(others, func(m peers.Member) bool {
		return ignoresKill(s, &f) || f.ClientID != 0 && !peers.MayOwn(m.NodeID, f.ClientID)
	})
	f.SparesMembers = true
	killed, request := int64(s.kill(&f)), stringsOf(args)
	return continueAfter(s, func() {
		var report pool.Group
		if killed > 0 {
			report.Go(func() {
				g.svc.onLoops(peers.CallTimeMax, func(*loop) {})
				awaitBriefly(g.reporter.AfterReport)
			})
		}
		for _, reply := range g.peers.Call(others, peers.CallTimeMax, request...) {
			if killed += client.Number(reply); reply == "OK" {
				killed++
			}
		}
		report.Wait()
	}, func() resp.Value { return registry.KillReply(killed, len(request)) })
}

func (g *groupScope) unblockClient(s *Session, args [][]byte, local run) resp.Value {
	if v := local(s, args); v.IsNone() || v.IsError() { // None: the client is here
		return v
	}
	request, unblocked := stringsOf(args), int64(0)
	return continueAfter(s, func() {
		for _, reply := range g.peers.Call(g.peers.Owners(uint64(client.Number(request[2]))), peers.CallTimeMax, request...) {
			unblocked += client.Number(reply)
		}
	}, func() resp.Value { return resp.Int(unblocked) })
}

// pauseClients runs CLIENT PAUSE and CLIENT UNPAUSE.
func (g *groupScope) pauseClients(s *Session, args [][]byte, local run) resp.Value {
	return g.pauseAt(s, g.peers.Others(), args, local)
}

// pauseAt runs CLIENT PAUSE or UNPAUSE here and at other members. When a pause replies, the writes
// that it came too late for are applied.
func (g *groupScope) pauseAt(s *Session, others []peers.Member, args [][]byte, local run) resp.Value {
	if v := local(s, args); v.IsError() || s.isSentinel() {
		return v
	}
	request := stringsOf(args)
	return continueAfter(s, func() {
		var writes pool.Group
		if g.svc.pause.Active() && g.inForce() && !g.svc.node.State.IsStarting() {
			writes.Go(g.awaitOwnWrites)
		}
		g.peers.Call(others, peers.CallTimeMax, request...)
		writes.Wait()
	}, resp.OK)
}

// awaitOwnWrites returns when the writes that this member's sessions have begun are applied, or
// after peers.CallTimeMax. It proposes a report after them that has no effect: no epoch is 0.
func (g *groupScope) awaitOwnWrites() {
	awaitBriefly(func(done func(error)) {
		go func() {
			g.svc.onLoops(peers.CallTimeMax, func(l *loop) {
				if l.stagedWrites.needsSubmit {
					l.submitStage()
				}
			})
			g.proposeReport(subscribers.Report{Op: subscribers.End, NodeID: g.svc.replica.ID()}, done)
		}()
	})
}

// readAtOwner runs FT.CURSOR, SCRIPT KILL or FUNCTION KILL here, and at the members that may have
// its object. It reports false if there are none.
func (g *groupScope) readAtOwner(s *Session, e *commandEntry, args [][]byte) bool {
	if !g.inForce() {
		return false
	}
	members, timeout := g.peers.Others(), peers.CallTimeMax
	if e.OwnedIDArgIndex > 0 { // a page may be long, and no other member has it
		members, timeout = g.peers.Owners(uint64(client.Number(string(args[e.OwnedIDArgIndex])))), g.svc.writer.Timeout()
	}
	if len(members) == 0 {
		return false
	}
	args, proto, rights := argv.Clone(args), s.proto, s.rights()
	request := append([]string{"READ", strconv.Itoa(int(proto)), s.user().Name}, stringsOf(args)...)
	s.deferredCmd = newDeferredCommand(e, args, g.svc.mono())
	var replies []string
	continueAfter(s, func() {
		own := g.read(e.Spec, args, proto, rights)
		replies = append(g.peers.Call(members, timeout, request...), own)
	}, func() resp.Value { return ownersReply(replies) })
	return true
}

// ownersReply chooses among encoded replies: a success, or else an error that does not merely say
// that the member lacks the object.
func ownersReply(replies []string) resp.Value {
	errReply := replies[0]
	for _, reply := range replies {
		if !strings.HasPrefix(reply, "-") {
			return resp.Raw([]byte(reply))
		}
		if strings.HasPrefix(errReply, "-NOTBUSY ") || strings.HasPrefix(errReply, "-Cursor ") {
			errReply = reply
		}
	}
	return resp.Error(strings.TrimSpace(errReply[1:]))
}

// readForMember answers the request READ, whose arguments it retains.
func (g *groupScope) readForMember(s *Session, args [][]byte) resp.Value {
	proto, user, args := resp.Protocol(client.Number(string(args[0]))), g.svc.users.Find(string(args[1])), args[2:]
	spec := g.svc.commands.Table.Lookup(args[0])
	if spec != nil && len(spec.Subcommands) > 0 {
		spec = spec.Lookup(args[1])
	}
	e := g.svc.commands.BySpec[spec]
	if e == nil || e.Flags&command.ReadsAtOwner == 0 || !e.Arity.Allows(len(args)) || user == nil ||
		proto != resp.RESP2 && proto != resp.RESP3 {
		return argv.ErrSyntax
	}
	var reply string
	return continueAfter(s, func() { reply = g.read(spec, args, proto, user.Rights()) },
		func() resp.Value { return resp.BulkString(reply) })
}

// read returns this member's encoded reply. The commands use no keys, so any state will do.
func (g *groupScope) read(spec *command.Spec, args [][]byte, proto resp.Protocol, rights *acl.Rights) string {
	m := g.svc.machine
	defer m.RUnlock()
	if !m.RLock() {
		return string(errNoState.Encode(proto))
	}
	view := m.View(0, m.LogTime(), true)
	view.MayReleaseLock = true
	defer view.Release()
	call := command.ReadCall{Caller: command.Caller{Rights: rights}, Cursors: &g.svc.searchCursors}
	call.Reset(args, &view, proto)
	return string(m.RunRead(&call, spec).Encode(proto))
}
