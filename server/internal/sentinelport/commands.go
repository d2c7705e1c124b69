package sentinelport

import (
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/command"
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
	errNotInteger    = resp.Error("ERR value is not an integer or out of range")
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

	"client|id":           {0, 0, func(s *session, _ []string) resp.Value { return resp.Int(s.id) }},
	"client|setname":      {1, 1, (*session).setName},
	"client|getname":      {0, 0, (*session).getName},
	"client|info":         {0, 0, (*session).clientInfo},
	"client|list":         {0, requestArgsMax, (*session).clientList},
	"client|no-evict":     {1, 1, onOrOff},
	"client|no-touch":     {1, 1, onOrOff},
	"client|tracking":     {1, requestArgsMax, (*session).setTracking},
	"client|trackinginfo": {0, 0, (*session).trackingInfo},
	"client|getredir":     {0, 0, (*session).getRedirect},
	"client|caching":      {1, 1, (*session).caching},
	"client|help":         {0, 0, (*session).help},
	"client|setinfo":      {2, 2, ignore},

	"acl|whoami": {0, 0, func(s *session, _ []string) resp.Value { return resp.BulkString(s.user) }},
	"acl|help":   {0, 0, (*session).help},

	"command":                 {0, 0, introspect(command.InfoAll, nil)},
	"command|count":           {0, 0, introspect(command.Count, nil)},
	"command|info":            {0, requestArgsMax, introspect(command.InfoAll, command.InfoOf)},
	"command|docs":            {0, requestArgsMax, introspect(command.DocsAll, command.DocsOf)},
	"command|list":            {0, requestArgsMax, introspect(nil, command.ListAll)},
	"command|getkeys":         {2, requestArgsMax, introspect(nil, command.GetKeys)},
	"command|getkeysandflags": {2, requestArgsMax, introspect(nil, command.GetKeysAndFlags)},
	"command|help":            {0, 0, (*session).help},

	"subscribe":    {1, requestArgsMax, func(s *session, a []string) resp.Value { return s.subscribe("subscribe", &s.channels, a) }},
	"psubscribe":   {1, requestArgsMax, func(s *session, a []string) resp.Value { return s.subscribe("psubscribe", &s.patterns, a) }},
	"unsubscribe":  {0, requestArgsMax, func(s *session, a []string) resp.Value { return s.unsubscribe("unsubscribe", &s.channels, a) }},
	"punsubscribe": {0, requestArgsMax, func(s *session, a []string) resp.Value { return s.unsubscribe("punsubscribe", &s.patterns, a) }},

	"sentinel|ckquorum":               {1, 1, (*session).checkQuorum},
	"sentinel|config":                 {2, requestArgsMax, (*session).config},
	"sentinel|info-cache":             {1, requestArgsMax, (*session).infoCache},
	"sentinel|is-master-down-by-addr": {4, 4, (*session).isMasterDown},
	"sentinel|pending-scripts":        {0, 0, func(*session, []string) resp.Value { return resp.Array() }},
	"sentinel|help":                   {0, 0, (*session).help},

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
	if _, hasSubcommands := commands[name+"|help"]; hasSubcommands && len(args) > 0 {
		name, args = name+"|"+strings.ToLower(args[0]), args[1:]
	}
	switch spec, known := commands[name]; {
	case !known:
		return unknownCommand(name)
	case len(args) < spec.argsMin || len(args) > spec.argsMax:
		return resp.Error("ERR wrong number of arguments for '" + name + "' command")
	case !s.authenticated && name != "auth" && name != "hello" && name != "quit":
		return errNoAuth
	default:
		s.svc.stats.commands.Add(1)
		s.mu.Lock()
		s.lastCommand, s.usedAt = name, time.Now()
		s.mu.Unlock()
		return spec.run(s, args)
	}
}

func unknownCommand(name string) resp.Value {
	return resp.Error(words.OneLine(fmt.Sprintf("ERR unknown command '%.128s': this is sentinel-port", name)))
}

func ignore(*session, []string) resp.Value { return resp.OK() }

func (s *session) auth(args []string) resp.Value {
	user, password := defaultUser, s.svc.password()
	want, got := sha256.Sum256([]byte(password)), sha256.Sum256([]byte(args[len(args)-1]))
	isValid := password == "" || subtle.ConstantTimeCompare(want[:], got[:]) == 1
	switch {
	case password == "" && len(args) == 1:
		return errNoPassword
	case len(args) == 2 && args[0] != defaultUser:
		user, isValid = args[0], s.svc.o.Admits(args[0], args[1], password != "")
	}
	if !isValid {
		s.svc.o.OnFailedLogin(s.conn.RemoteAddr().String())
		return errWrongPass
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.authenticated, s.user = true, user
	return resp.OK()
}

func (s *session) hello(args []string) resp.Value {
	proto, name := s.proto, s.name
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
			name, args = args[1], args[2:]
		default:
			return errSyntax
		}
	}
	if !s.authenticated {
		return errNoAuth
	}
	s.mu.Lock()
	s.proto, s.name = proto, name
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
