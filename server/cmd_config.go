package server

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/conf/tlsconf"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
)

// configCommands returns the declarations of CONFIG. Package conf has the table of directives.
func configCommands() []sessionCommand {
	const flags = operatorFlags | anytimeFlags
	return []sessionCommand{node("CONFIG", "", "A container for server configuration commands.", "2.0.0", command.AtLeast(2), 0, 0, nil,
		costing("O(N) when N is the number of configuration parameters provided",
			node("GET", "parameter [parameter ...]", "Returns the effective values of configuration parameters.", "2.0.0", command.AtLeast(3), flags, 0, configGet)),
		helpOf("5.0.0", "CONFIG", 0,
			"GET <pattern>",
			"    Return parameters matching the glob-like <pattern> and their values.",
			"SET <directive> <value>",
			"    Set the configuration <directive> to <value>.",
			"RESETSTAT",
			"    Reset statistics reported by the INFO command.",
			"REWRITE",
			"    Rewrite the configuration file."),
		node("RESETSTAT", "", "Resets the server's statistics.", "2.0.0", command.Exactly(2), flags, 0, configResetStat),
		node("REWRITE", "", "Persists the effective configuration to file.", "2.8.0", command.Exactly(2), flags, 0, configRewrite),
		hinted("response_policy:all_succeeded", hinted("request_policy:all_nodes", costing("O(N) when N is the number of configuration parameters provided",
			node("SET", "parameter value [parameter value ...]", "Sets configuration parameters in-flight.", "2.0.0", command.AtLeast(4), flags, 0, configSet)))),
	)}
}

func configGet(s *session, args [][]byte) resp.Value {
	found := s.srv.conf.Get(args[2:]...)
	pairs := make([]resp.Value, 0, 2*len(found))
	for _, p := range found {
		pairs = append(pairs, resp.BulkString(p[0]), resp.BulkString(p[1]))
	}
	return resp.Map(pairs...)
}

func configSet(s *session, args [][]byte) resp.Value {
	if len(args)%2 != 0 {
		return errSyntax
	}
	pairs := make([][2]string, 0, len(args)/2-1)
	for i := 2; i < len(args); i += 2 {
		pairs = append(pairs, [2]string{string(args[i]), string(args[i+1])})
	}
	changed, err := s.srv.conf.Check(isLocal(s.conn), pairs)
	if password, ok := passwordOf(s.srv.conf, pairs); err == nil && ok && s.srv.usersInForce() {
		return s.setPassword(password, clusterPairs(s.srv.conf, changed), pairs)
	}
	if shared := clusterPairs(s.srv.conf, changed); err == nil && len(shared) > 0 {
		s.setShared(shared, pairs)
		return resp.None
	}
	if err := s.srv.conf.ChangeAs(isLocal(s.conn), pairs, s.srv.reviewConf); err != nil {
		return resp.Error("ERR " + err.Error())
	}
	return resp.OK()
}

// errStartOnly refuses a change of directives that Redis can change while it runs. This server reads them only at the start.
var (
	errStartOnly = errors.New("this directive is read when the server starts; change the configuration file and restart")
)

// startOnly reports whether a directive cannot change while the node runs, although conf allows it. The sockets, the
// state machine and the Raft group are made only once, at the start.
func startOnly(d conf.Directive) bool {
	switch d.Name {
	case "port", "bind", "tls-port", "unixsocket", "unixsocketperm", "raft-port", "raft-bind", "tls-cluster", "dir", "io-threads":
		return true
	}
	return false
}

// reviewConf refuses changes that are not possible at run time. changed leaves out the directives that keep their value, except
// those that name TLS files.
func (srv *Server) reviewConf(next *conf.View, changed []string) (culprit string, err error) {
	secure := false
	for _, name := range changed {
		d, _ := next.Lookup(name)
		switch {
		case d.Name == "port" && !canListen(next):
			return name, errors.New("Unable to listen on this port. Check server logs.")
		case d.Name == "maxclients" && next.Int("maxclients") < 1:
			return name, fmt.Errorf("argument must be between 1 and %d inclusive", d.Max)
		case d.Name == "maxclients" && srv.clientRoom != nil && srv.clientRoom(next.Int("maxclients")) < next.Int("maxclients"):
			return name, fmt.Errorf("The operating system is not able to handle the specified number of clients, try with %d", srv.clientRoom(next.Int("maxclients")))
		case startOnly(d):
			return name, errStartOnly
		case isTLS(d.Name) && !secure:
			if err := srv.reviewTLS(next); err != nil {
				return name, err
			}
			secure = true
		}
	}
	return "", nil
}

// isTLS reports whether a change of the directive makes the server read all TLS files again, as in Redis. Files are read even if their names stay the same.
func isTLS(name string) bool { return strings.HasPrefix(name, "tls-") }

// reviewTLS reads the files that the new settings name. If that fails, it refuses the change, and the present certificates stay in use. Without tls-port
// the files are not needed yet.
func (srv *Server) reviewTLS(next *conf.View) error {
	if next.Int("tls-port") == 0 {
		return nil
	}
	err := srv.secure.Prepare(next)
	if err == nil {
		err = tlsconf.Check(next)
	}
	if err != nil {
		srv.log.Warn("CONFIG SET: TLS stays as it was", "err", err)
		return errors.New("Unable to update TLS configuration. Check server logs.")
	}
	return nil
}

// canListen reports whether the port is free. If it is not, CONFIG SET answers with the same error as Redis.
func canListen(next *conf.View) bool {
	port := next.Int("port")
	if port == 0 {
		return true
	}
	l, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.FormatInt(port, 10)))
	if err != nil {
		return false
	}
	l.Close()
	return true
}

// configRewrite runs CONFIG REWRITE. It also writes the users that the cluster shares, unless they have a file of their own.
func configRewrite(s *session, _ [][]byte) resp.Value {
	if s.srv.conf.File() == "" || s.srv.users.File() != "" || !s.srv.users.Shared() {
		return s.rewritten(s.srv.conf.Rewrite())
	}
	return s.savingUsers(func(list []*acl.User) resp.Value {
		return s.rewritten(s.srv.conf.RewriteUsers(userWords(list)))
	})
}

func (s *session) rewritten(err error) resp.Value {
	switch {
	case errors.Is(err, conf.ErrNoFile):
		return resp.Error("ERR " + err.Error())
	case err != nil:
		s.srv.log.Warn("CONFIG REWRITE failed", "err", err)
		return resp.Error("ERR Rewriting config file: " + err.Error())
	}
	s.srv.log.Warn("CONFIG REWRITE executed with success.")
	return resp.OK()
}

func configResetStat(s *session, _ [][]byte) resp.Value {
	s.srv.resetStats()
	return resp.OK()
}

// clusterPairs returns the pairs whose directives must have the same value on all nodes. They are changed through the log.
func clusterPairs(set *conf.Set, pairs [][2]string) (shared [][2]string) {
	view := set.View()
	for _, p := range pairs {
		if d, ok := view.Lookup(p[0]); ok && members.IsShared(&d) {
			shared = append(shared, [2]string{d.Name, p[1]})
		}
	}
	return shared
}

// setShared runs a CONFIG SET that names directives of the whole cluster. Those go through the log first. Then all pairs are set on this node.
func (s *session) setShared(shared, pairs [][2]string) {
	s.wait()
	s.srv.submit(0, members.ConfigRequest(shared), func(_ []byte, failed bool) {
		s.loop.post(func() {
			s.loop.enter()
			defer s.loop.leave()
			if failed {
				s.finish(noQuorum)
				return
			}
			if err := s.srv.conf.ChangeAs(isLocal(s.conn), pairs, s.srv.reviewConf); err != nil {
				s.finish(resp.Error("ERR " + err.Error()))
				return
			}
			s.finish(resp.OK())
		})
	})
}
