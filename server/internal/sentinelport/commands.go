package sentinelport

import (
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/resp/words"
)

var (
	errMaxClients    = resp.Error("ERR max number of clients reached")
	errProtectedMode = resp.Error("DENIED Redoubt is running in protected mode, so this port accepts only connections from the loopback " +
		"interface. Set sentinel-password or a password for the default user, or set protected-mode to no.")
	errNoAuth     = resp.Error("NOAUTH Authentication required.")
	errWrongPass  = resp.Error("WRONGPASS invalid username-password pair or user is disabled.")
	errNoPassword = resp.Error("ERR AUTH <password> called without any password configured for the default user. " +
		"Are you sure your configuration is correct?")
	errNoProto       = resp.Error("NOPROTO unsupported protocol version")
	errSyntax        = resp.Error("ERR syntax error")
	errNoMaster      = resp.Error("ERR No such master with that name")
	errShard         = resp.Error("ERR sentinel-port does not work in a cluster of several shards: connect to the client ports")
	errSubscriptions = resp.Error("ERR too many subscriptions, or too long a channel name")
)

// handler gets the arguments after the command's name.
type handler func(s *session, args []string) resp.Value

type commandSpec struct {
	argsMin, argsMax int
	run              handler
}

var commands = map[string]commandSpec{
	"auth":  {1, 2, (*session).auth},
	"hello": {0, 6, (*session).hello},
	"quit":  {0, requestArgsMax, (*session).quit},
	"ping":  {0, 1, (*session).ping},
	"info":  {0, requestArgsMax, (*session).info},
	"role":  {0, 0, (*session).role},

	"client|id":      {0, 0, func(s *session, _ []string) resp.Value { return resp.Int(s.id) }},
	"client|setname": {1, 1, ignore},
	"client|setinfo": {2, 2, ignore},

	"subscribe":    {1, requestArgsMax, func(s *session, a []string) resp.Value { return s.subscribe("subscribe", &s.channels, a) }},
	"psubscribe":   {1, requestArgsMax, func(s *session, a []string) resp.Value { return s.subscribe("psubscribe", &s.patterns, a) }},
	"unsubscribe":  {0, requestArgsMax, func(s *session, a []string) resp.Value { return s.unsubscribe("unsubscribe", &s.channels, a) }},
	"punsubscribe": {0, requestArgsMax, func(s *session, a []string) resp.Value { return s.unsubscribe("punsubscribe", &s.patterns, a) }},

	"sentinel|myid":      {0, 0, func(s *session, _ []string) resp.Value { return resp.BulkString(s.svc.o.RunID) }},
	"sentinel|masters":   {0, 0, query(errNoMaster, func(g groupView) resp.Value { return resp.Array(g.master()) })},
	"sentinel|master":    {1, 1, query(errNoMaster, groupView.master)},
	"sentinel|replicas":  {1, 1, query(errNoMaster, func(g groupView) resp.Value { return resp.Array(g.replicas()...) })},
	"sentinel|slaves":    {1, 1, query(errNoMaster, func(g groupView) resp.Value { return resp.Array(g.replicas()...) })},
	"sentinel|sentinels": {1, 1, query(errNoMaster, func(g groupView) resp.Value { return resp.Array(g.sentinels()...) })},
	"sentinel|get-master-addr-by-name": {1, 1, query(resp.NullArray(), func(g groupView) resp.Value {
		return resp.Array(bulks(g.leader.Host, strconv.Itoa(g.leader.Port))...)
	})},
}

func (s *session) run(request [][]byte) resp.Value {
	name, args := strings.ToLower(string(request[0])), make([]string, len(request)-1)
	for i, arg := range request[1:] {
		args[i] = string(arg)
	}
	if (name == "client" || name == "sentinel") && len(args) > 0 {
		name, args = name+"|"+strings.ToLower(args[0]), args[1:]
	}
	switch spec, known := commands[name]; {
	case !known:
		return resp.Error(words.OneLine(fmt.Sprintf("ERR unknown command '%.128s': this is sentinel-port", name)))
	case len(args) < spec.argsMin || len(args) > spec.argsMax:
		return resp.Error("ERR wrong number of arguments for '" + name + "' command")
	case !s.authenticated && name != "auth" && name != "hello" && name != "quit":
		return errNoAuth
	default:
		return spec.run(s, args)
	}
}

func ignore(*session, []string) resp.Value { return resp.OK() }

func (s *session) auth(args []string) resp.Value {
	password := s.svc.password()
	want, got := sha256.Sum256([]byte(password)), sha256.Sum256([]byte(args[len(args)-1]))
	switch {
	case password == "" && len(args) == 1:
		return errNoPassword
	case len(args) == 2 && args[0] != "default", password != "" && subtle.ConstantTimeCompare(want[:], got[:]) != 1:
		return errWrongPass
	}
	s.authenticated = true
	return resp.OK()
}

func (s *session) hello(args []string) resp.Value {
	proto := s.proto
	if len(args) > 0 {
		switch args[0] {
		case "2":
			proto = resp.RESP2
		case "3":
			proto = resp.RESP3
		default:
			return errNoProto
		}
		args = args[1:]
	}
	for len(args) > 0 {
		switch {
		case strings.EqualFold(args[0], "auth") && len(args) >= 3:
			if reply := s.auth(args[1:3]); reply.IsError() {
				return reply
			}
			args = args[3:]
		case strings.EqualFold(args[0], "setname") && len(args) >= 2:
			args = args[2:]
		default:
			return errSyntax
		}
	}
	if !s.authenticated {
		return errNoAuth
	}
	s.mu.Lock()
	s.proto = proto
	s.mu.Unlock()
	text := resp.BulkString
	return resp.Map(text("server"), text("redis"), text("version"), text(s.svc.o.Conf.String("announce-redis-version")),
		text("proto"), resp.Int(int64(proto)), text("id"), resp.Int(s.id), text("mode"), text("sentinel"), text("modules"), resp.Array())
}

func (s *session) quit([]string) resp.Value {
	s.reply(resp.OK())
	s.close()
	return resp.None
}

func (s *session) ping(args []string) resp.Value {
	switch {
	case s.proto == resp.RESP2 && s.subscriptionCount() > 0:
		return resp.Array(bulks("pong", strings.Join(args, ""))...)
	case len(args) > 0:
		return resp.BulkString(args[0])
	}
	return resp.Simple("PONG")
}

func (s *session) info(args []string) resp.Value {
	wants := func(section string) bool {
		return len(args) == 0 || slices.ContainsFunc(args, func(arg string) bool {
			return slices.Contains([]string{section, "all", "default", "everything"}, strings.ToLower(arg))
		})
	}
	var sections []string
	o := &s.svc.o
	if wants("server") {
		sections = append(sections, fmt.Sprintf("# Server\r\nredis_version:%s\r\nredis_mode:sentinel\r\nrun_id:%s\r\ntcp_port:%d\r\n",
			o.Conf.String("announce-redis-version"), o.RunID, o.Conf.Int("sentinel-port")))
	}
	if wants("sentinel") {
		g, status := groupView{members: o.Members()}, "ok"
		leader, ok := leaderOf(g.members)
		if !ok {
			status = "sdown"
		}
		sections = append(sections, "# Sentinel\r\nsentinel_masters:1\r\n"+
			fmt.Sprintf("master0:name=%s,status=%s,address=%s,slaves=%d,sentinels=%d\r\n",
				s.svc.masterName, status, leader.address(), len(g.replicas()), len(g.sentinels())+1))
	}
	return resp.Verbatim(strings.Join(sections, "\r\n"))
}

func (s *session) role([]string) resp.Value {
	return resp.Array(resp.BulkString("sentinel"), resp.Array(resp.BulkString(s.svc.masterName)))
}

// subscribe adds names to one of the session's lists.
func (s *session) subscribe(kind string, list *[]string, names []string) resp.Value {
	if s.subscriptionCount()+len(names) > subscriptionsMax ||
		slices.ContainsFunc(names, func(name string) bool { return len(name) > channelBytesMax }) {
		return errSubscriptions
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.svc.leaderless.Load() { // the client would miss the next leader
		s.closeLocked()
	}
	for _, name := range names {
		if !slices.Contains(*list, name) {
			*list = append(*list, name)
		}
		s.confirmLocked(kind, resp.BulkString(name))
	}
	return resp.None
}

func (s *session) unsubscribe(kind string, list *[]string, names []string) resp.Value {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(names) == 0 {
		names = slices.Clone(*list)
	}
	if len(names) == 0 {
		s.confirmLocked(kind, resp.Null())
	}
	for _, name := range names {
		*list = slices.DeleteFunc(*list, func(other string) bool { return other == name })
		s.confirmLocked(kind, resp.BulkString(name))
	}
	return resp.None
}

func (s *session) confirmLocked(kind string, name resp.Value) {
	s.sendLocked(resp.Push(resp.BulkString(kind), name, resp.Int(int64(s.subscriptionCount()))))
}

// query returns the handler of a SENTINEL subcommand, whose only argument is the master's name.
func query(unknownNameReply resp.Value, describe func(groupView) resp.Value) handler {
	return func(s *session, args []string) resp.Value {
		switch {
		case s.svc.o.IsShard():
			return errShard
		case len(args) > 0 && args[0] != s.svc.masterName:
			return unknownNameReply
		}
		g, ok := s.svc.awaitLeader()
		if !ok {
			s.close()
			return resp.None
		}
		return describe(g)
	}
}
