package clients

import (
	"math"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/clients/internal/registry"
	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// clientCommands returns the declarations of CLIENT.
func clientCommands() []sessionCommand {
	const quiet = command.NoScript | command.Loading | command.Stale
	const operator = quiet | command.Admin
	one := func(name, syntax, summary, since string, arity command.Arity, flags command.Flags, f run) sessionCommand {
		return sessionCommand{Spec: declare.Spec(name, syntax, summary, since, "connection", arity, flags, acl.Connection), Run: f}
	}
	group := func(name, syntax, summary, since string, arity command.Arity, flags command.Flags, f run) sessionCommand {
		return declare.WithScope(command.GroupScope, one(name, syntax, summary, since, arity, flags, f))
	}
	client := declare.Spec("CLIENT", "", "Groups the subcommands for connections.", "2.4.0", "connection", command.AtLeast(2),
		0, 0)
	client.Complexity = command.ContainerComplexity
	return []sessionCommand{{Spec: client, Subcommands: []sessionCommand{
		one("CACHING", "<YES | NO>", "Includes the next command's keys in tracking (OPTIN mode), or leaves them out (OPTOUT mode).",
			"6.0.0", command.Exactly(3),
			quiet, clientCaching),
		declare.Added(keyspace.SemanticsOfValkeyOptions, one("CAPA", "capability [capability ...]",
			"Announces what the client can handle, as in Valkey. No capability changes a reply.", "8.0.0", command.AtLeast(3),
			quiet|command.AllowBusy, clientCapa)),
		one("GETNAME", "", "Returns what SETNAME has set, or null.", "2.6.9", command.Exactly(2), quiet|command.Immediate, clientGetName),
		one("GETREDIR", "", "Tells which client gets this connection's invalidations: 0 for itself, -1 without tracking.", "6.0.0",
			command.Exactly(2), quiet, clientGetRedir),
		declare.WithGroup("connection", declare.Help[*Session]("5.0.0", acl.Connection)),
		group("ID", "", "Returns the number that identifies this connection.", "5.0.0", command.Exactly(2),
			quiet|command.Immediate, clientID),
		declare.WithTip("nondeterministic_output", one("INFO", "", "Returns this connection's line of CLIENT LIST.", "6.2.0",
			command.Exactly(2), quiet, clientInfoCommand)),
		declare.WithComplexity("O(C) for C clients.",
			group("KILL", "<ip:port | <[ID client-id] | [TYPE <NORMAL | MASTER | SLAVE | REPLICA | PUBSUB>] | [USER username] | [ADDR "+
				"ip:port] | [LADDR ip:port] | [SKIPME <YES | NO>] | [MAXAGE maxage] ...>>",
				"Disconnects the clients that match all filters.", "2.4.0", command.AtLeast(3), operator, clientKill)),
		declare.WithTip("nondeterministic_output", declare.WithComplexity("O(C) for C clients.",
			group("LIST", "[TYPE <NORMAL | MASTER | REPLICA | PUBSUB>] [ID client-id [client-id ...]]",
				"Describes the clients, one per line.", "2.4.0", command.AtLeast(2), operator, clientListAll))),
		one("NO-EVICT", "<ON | OFF>", "Exempts this connection from maxmemory-clients, or ends the exemption.", "7.0.0", command.Exactly(3),
			operator,
			clientNoEvict),
		one("NO-TOUCH", "<ON | OFF>", "While on, eviction does not count this connection's commands as uses of their keys.", "7.2.0",
			command.Exactly(3), quiet, clientNoTouch),
		group("PAUSE", "timeout [WRITE | ALL]", "Makes all commands, or only writes, of all clients wait for some milliseconds.",
			"2.9.50", command.AtLeast(3), operator, clientPause),
		one("REPLY", "<ON | OFF | SKIP>", "Turns this connection's replies on or off, or drops the next one.", "3.2.0", command.Exactly(3),
			quiet,
			clientReply),
		declare.WithTip("response_policy:all_succeeded", declare.WithTip("request_policy:all_nodes",
			one("SETINFO", "<LIB-NAME libname | LIB-VER libver>", "Records the name or version of the client library, for CLIENT LIST.",
				"7.2.0",
				command.Exactly(4), quiet, clientSetInfo))),
		one("SETNAME", "connection-name", "Labels this connection in CLIENT LIST and the slow log.", "2.6.9", command.Exactly(3), quiet,
			clientSetName),
		declare.WithComplexity("O(1) without prefixes; each prefix is compared with the connection's others.",
			group("TRACKING", "<ON | OFF> [REDIRECT client-id] [PREFIX prefix [PREFIX prefix ...]] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]",
				"Turns on or off the invalidations for keys that this connection has read or, with BCAST, that have a prefix.", "6.0.0",
				command.AtLeast(3), quiet, clientTracking)),
		one("TRACKINGINFO", "", "Shows this connection's tracking mode, redirection and prefixes.", "6.2.0",
			command.Exactly(2), quiet, clientTrackingInfo),
		declare.WithComplexity("O(C) for C clients.", group("UNBLOCK", "client-id [TIMEOUT | ERROR]",
			"Ends another client's wait in a blocking command, as a timeout or with an error.", "5.0.0", command.AtLeast(3), operator,
			clientUnblock)),
		declare.WithComplexity("O(C) for C waiting clients.",
			group("UNPAUSE", "", "Ends a CLIENT PAUSE early.", "6.2.0", command.Exactly(2), operator, clientUnpause)),
	}}}
}

// onOff parses ON or OFF.
func onOff(arg []byte) (on, ok bool) {
	switch {
	case argv.Is(arg, "ON"):
		return true, true
	case argv.Is(arg, "OFF"):
		return false, true
	}
	return false, false
}

// clientCapa runs CLIENT CAPA. Valkey ignores unknown capabilities, and uses "redirect" to send a
// client from a replica to its primary. Here every member accepts writes.
func clientCapa(*Session, [][]byte) resp.Value { return resp.OK() }

func clientID(s *Session, _ [][]byte) resp.Value { return resp.Int(int64(s.info.ID)) }

func clientGetName(s *Session, _ [][]byte) resp.Value {
	if name := s.info.Name.Load(); name != nil && *name != "" {
		return resp.BulkString(*name)
	}
	return resp.Null()
}

func clientSetName(s *Session, args [][]byte) resp.Value {
	name := string(args[2])
	if !validName(name) {
		return invalidName
	}
	s.info.Name.Store(&name)
	if name == "console" && s.svc.users.IsMembers(s.user()) { // that of another member
		s.isConsole = true
	}
	return resp.OK()
}

// clientSetInfo runs CLIENT SETINFO, by which a client library reports its name and version.
func clientSetInfo(s *Session, args [][]byte) resp.Value {
	value := string(args[3])
	into := &s.info.LibName
	switch {
	case argv.Is(args[2], "LIB-NAME"):
	case argv.Is(args[2], "LIB-VER"):
		into = &s.info.LibVer
	default:
		return resp.Error("ERR Unrecognized option '" + argv.Clip(args[2], 128) + "'")
	}
	if !validName(value) {
		return resp.Error("ERR " + string(args[2]) + " cannot contain spaces, newlines or special characters.")
	}
	into.Store(&value)
	return resp.OK()
}

// clientReply runs CLIENT REPLY. ON gets a reply itself; OFF and SKIP do not.
func clientReply(s *Session, args [][]byte) resp.Value {
	switch {
	case argv.Is(args[2], "ON"):
		s.replyMode = replyOn
		return resp.OK()
	case argv.Is(args[2], "OFF"):
		s.replyMode, s.replies.NeverExempt = replyOff, true
	case argv.Is(args[2], "SKIP"):
		if s.replyMode != replyOff {
			s.replyMode, s.replies.NeverExempt = replySkip, true
		}
	default:
		return argv.ErrSyntax
	}
	return resp.None
}

func clientNoEvict(s *Session, args [][]byte) resp.Value {
	on, ok := onOff(args[2])
	if !ok {
		return argv.ErrSyntax
	}
	s.setFlag(registry.NoEvict, on)
	s.svc.evictClients(s.svc.clientMemory.SetNoEvict(&s.memoryUse, on), nil)
	return resp.OK()
}

func clientNoTouch(s *Session, args [][]byte) resp.Value {
	on, ok := onOff(args[2])
	if !ok {
		return argv.ErrSyntax
	}
	s.noTouch = on
	s.setFlag(registry.NoTouch, on)
	return resp.OK()
}

// skipsTouch reports whether a command leaves the access time of its keys unchanged, because the
// client has set CLIENT NO-TOUCH. TOUCH always updates it, since it has no other purpose.
func (s *Session) skipsTouch(e *commandEntry) bool { return s.noTouch && e.FullName != "touch" }

// clientPause runs CLIENT PAUSE. It holds back the commands of all sessions of this node: see
// pause.State.
func clientPause(s *Session, args [][]byte) resp.Value {
	if len(args) > 4 {
		return argv.WrongSubcommand("CLIENT", args[1])
	}
	all := true
	if len(args) == 4 {
		switch {
		case argv.Is(args[3], "WRITE"):
			all = false
		case argv.Is(args[3], "ALL"):
		default:
			return resp.Error("ERR CLIENT PAUSE mode must be WRITE or ALL")
		}
	}
	millis, ok := keyspace.ParseInt(args[2])
	switch {
	case !ok:
		return resp.Error("ERR timeout is not an integer or out of range")
	case millis < 0:
		return resp.Error("ERR timeout is negative")
	case millis == 0:
		return resp.OK()
	case s.isSentinel():
		// Valkey's Sentinel pauses writes for a FAILOVER, and may learn of the new leader before it
		// has lifted the pause. A FAILOVER here needs no pause.
		return resp.OK()
	}
	svc := s.svc
	span := time.Duration(min(millis, math.MaxInt64/2/int64(time.Millisecond))) * time.Millisecond
	svc.pause.Set(svc.mono()+int64(span), all)
	time.AfterFunc(span, func() { svc.unpause(false) })
	return resp.OK()
}

// pauseStops reports whether a command must wait for the end of the pause, and parks its session if
// so. The console, which only reads, has to show the pause.
func pauseStops(s *Session, e *commandEntry) bool {
	writes := mayWrite(e) || e.FullName == "exec" && s.transaction.hasQueued(func(q queuedCommand) bool { return mayWrite(q.cmd) })
	isConsole := s.isConsole || e.FullName == "client|setname" && s.svc.users.IsMembers(s.user()) // see clientSetName
	return !reportsHealth(e) && !isConsole && s.svc.pause.Stops(s, s.svc.mono(), writes)
}

// reportsHealth reports whether members, shards or redoubt status need a command during a pause.
func reportsHealth(e *commandEntry) bool {
	return slices.Contains([]string{"auth", "raft|hello", "raft|info", "raft|members", "raft|alarm", "raft|member-call", "raft|shard-call"},
		e.FullName)
}

// mayWrite reports whether a pause of writes stops a command. Scripts may still be loaded, and
// scripts that declare that they write nothing may run.
func mayWrite(e *commandEntry) bool {
	if e.Flags&(command.WriteFlag|command.MayReplicate) != 0 {
		return true
	}
	return e.Write != nil && (e.ACLCategories&acl.Scripting == 0 || e.RunsScript())
}

// unpause ends the pause if its time has come, or at once if force is set. It resumes the parked
// sessions, each on its loop.
func (svc *Service) unpause(force bool) {
	for _, s := range svc.pause.End(svc.mono(), force) {
		s.loop.post(func() {
			s.waits.Remove(waits.Pause)
			s.loop.markDirty(s)
		})
	}
}

func clientUnpause(s *Session, _ [][]byte) resp.Value {
	s.svc.unpause(true)
	return resp.OK()
}

func clientUnblock(s *Session, args [][]byte) resp.Value {
	if len(args) > 4 {
		return argv.WrongSubcommand("CLIENT", args[1])
	}
	if len(args) == 4 && !argv.Is(args[3], "TIMEOUT") && !argv.Is(args[3], "ERROR") {
		return resp.Error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
	}
	id, ok := keyspace.ParseInt(args[2])
	if !ok {
		return argv.ErrNotInteger
	}
	other := s.svc.clients.Find(uint64(id))
	if other == nil {
		return resp.Int(0)
	}
	return s.unblock(other, len(args) == 4 && argv.Is(args[3], "ERROR"))
}
