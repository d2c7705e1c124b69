package server

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/clients/accounts"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/conf/tlsconf"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/resp/words"
)

// configCommands returns the declarations of CONFIG. Package conf has the table of directives.
func (srv *Server) configCommands() []sessionCommand {
	const flags = declare.Operator | declare.Anytime
	return []sessionCommand{declare.Node("CONFIG", "", "Groups the subcommands for directives.", "2.0.0", command.AtLeast(2), 0, 0,
		nil,
		declare.WithComplexity("O(D) per pattern, for D known directives.",
			declare.Group("GET", "parameter [parameter ...]", "Shows the directives whose names fit the glob patterns, with their values.",
				"2.0.0",
				command.AtLeast(3), flags, 0, srv.configGet)),
		declare.Help[*clients.Session]("5.0.0", 0),
		declare.Node("RESETSTAT", "", "Sets this node's counters in INFO to zero.", "2.0.0", command.Exactly(2), flags, 0,
			srv.configResetStat),
		declare.Node("REWRITE", "", "Updates this node's configuration file to the values in use.", "2.8.0", command.Exactly(2), flags, 0,
			srv.configRewrite),
		declare.WithTip("response_policy:all_succeeded", declare.WithTip("request_policy:all_nodes",
			declare.WithComplexity("O(M) for M named directives.",
				declare.Group("SET", "parameter value [parameter value ...]",
					"Changes directives without a restart: all of them, or none if one is invalid.", "2.0.0",
					command.AtLeast(4), flags, 0, srv.configSet)))),
	)}
}

func (srv *Server) configGet(_ *clients.Session, args [][]byte) resp.Value {
	if srv.conf.String("client-scope") == "group" {
		srv.syncDirectives()
	}
	found := srv.conf.Get(args[2:]...)
	pairs := make([]resp.Value, 0, 2*len(found))
	for _, p := range found {
		pairs = append(pairs, resp.BulkString(p[0]), resp.BulkString(p[1]))
	}
	return resp.Map(pairs...)
}

func (srv *Server) configSet(s *clients.Session, args [][]byte) resp.Value {
	if len(args)%2 != 0 {
		return argv.ErrSyntax
	}
	pairs := make([][2]string, 0, len(args)/2-1)
	for i := 2; i < len(args); i += 2 {
		pairs = append(pairs, [2]string{string(args[i]), string(args[i+1])})
	}
	srv.syncDirectives()
	// Every pair is checked before any enters the log, from which all members would take it.
	changed, err := srv.conf.CheckWith(s.Peer().IsLocal, pairs, srv.reviewConf)
	if err != nil {
		return resp.Error("ERR " + err.Error())
	}
	for _, p := range changed {
		if members.ValueBefore4(p[0], p[1]) != p[1] && srv.machine.Semantics() < uint64(keyspace.SemanticsOfBackgroundLimits) {
			return resp.Error("ERR " + p[0] + " can be 0 only when all members run release 0.4.0 or later")
		}
		if p[0] == "evict-databases" && p[1] != "" && srv.machine.Semantics() < uint64(keyspace.SemanticsOfCacheStorage) {
			return resp.Error("ERR evict-databases can be set only when all members run release 0.5.0 or later")
		}
	}
	if password, ok := passwordOf(srv.conf, pairs); ok && srv.users.GroupSupportsUsers() {
		return srv.setPassword(s, password, sharedPairs(srv.conf, changed), pairs)
	}
	if shared := sharedPairs(srv.conf, changed); len(shared) > 0 {
		return srv.setShared(s, shared, pairs)
	}
	if err := srv.conf.ChangeAs(s.Peer().IsLocal, pairs, srv.reviewConf); err != nil {
		return resp.Error("ERR " + err.Error())
	}
	return resp.OK()
}

// errStartupOnly refuses a change of a directive that Redis can change at run time, but that this
// server reads only at startup.
var (
	errStartupOnly = errors.New("this directive is read when the server starts; change the configuration file and restart")
)

// reviewConf refuses changes that are not possible at run time. changed leaves out the directives
// that keep their value, except those that name TLS files.
func (srv *Server) reviewConf(next *conf.View, changed []string) (culprit string, err error) {
	tlsChecked := false
	for _, name := range changed {
		d, _ := next.Lookup(name)
		switch {
		case d.Name == "port" && !canListen(next):
			return name, errors.New("Unable to listen on this port. Check server logs.")
		case d.Name == "maxclients" && next.Int("maxclients") < 1:
			return name, fmt.Errorf("argument must be between 1 and %d inclusive", d.Max)
		case d.Name == "maxclients" && srv.clientCapacity != nil && srv.clientCapacity(next.Int("maxclients")) < next.Int("maxclients"):
			return name, fmt.Errorf("The operating system is not able to handle the specified number of clients, try with %d",
				srv.clientCapacity(next.Int("maxclients")))
		case d.StartOnly:
			return name, errStartupOnly
		case isTLS(d.Name) && !tlsChecked:
			if err := srv.reviewTLS(next); err != nil {
				return name, err
			}
			tlsChecked = true
		}
	}
	return "", nil
}

// isTLS reports whether a change of the directive makes the server read all TLS files again, as in
// Redis. Files are read even if their names stay the same.
func isTLS(name string) bool { return strings.HasPrefix(name, "tls-") }

// reviewTLS reads the files that the new settings name. If that fails, it refuses the change, and
// the present certificates stay in use. Without tls-port and etcd-tls the files are not needed yet.
func (srv *Server) reviewTLS(next *conf.View) error {
	if next.Int("tls-port") == 0 && !etcdHasTLS(next) {
		return nil
	}
	err := srv.certificates.clientTLS.Prepare(next)
	if err == nil {
		err = tlsconf.Check(next)
	}
	if err != nil {
		srv.log.Warn("CONFIG SET: TLS stays as it was", "err", err)
		return errors.New("Unable to update TLS configuration. Check server logs.")
	}
	return nil
}

// canListen reports whether the port is free. If it is not, CONFIG SET answers with the same error
// as Redis.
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

// configRewrite runs CONFIG REWRITE. It also writes the group's replicated users, unless they are
// stored in aclfile.
func (srv *Server) configRewrite(s *clients.Session, _ [][]byte) resp.Value {
	srv.syncDirectives()
	if srv.conf.File() == "" || srv.users.File() != "" || !srv.users.Shared() {
		return srv.rewriteReply(srv.users.RewriteConf(nil))
	}
	list := srv.users.All()
	markSaved := func(now accounts.AppliedUsers) ([]keyspace.User, error) { return now.Saved(list), nil }
	return s.ChangeUsers(markSaved, func() resp.Value { return srv.rewriteReply(srv.users.RewriteConf(list)) })
}

// syncDirectives adopts what other members have set since the last round of housekeeping.
func (srv *Server) syncDirectives() {
	if !srv.readiness.startingUp.Load() {
		srv.group.Settings.Sync()
	}
}

func (srv *Server) rewriteReply(err error) resp.Value {
	switch {
	case errors.Is(err, conf.ErrNoFile):
		return resp.Error("ERR " + err.Error())
	case err != nil:
		srv.log.Warn("The configuration file could not be rewritten", "err", err)
		return resp.Error("ERR " + words.OneLine(err.Error()))
	}
	srv.group.Settings.RecordRewrite()
	srv.log.Warn("The configuration file was rewritten")
	return resp.OK()
}

func (srv *Server) configResetStat(_ *clients.Session, _ [][]byte) resp.Value {
	srv.resetStats()
	return resp.OK()
}

// sharedPairs returns the pairs whose directives must have the same value on all nodes. They are
// changed through the log.
func sharedPairs(set *conf.Set, pairs [][2]string) (shared [][2]string) {
	view := set.View()
	for _, p := range pairs {
		if d, ok := view.Lookup(p[0]); ok && members.IsShared(&d) {
			shared = append(shared, [2]string{d.Name, p[1]})
		}
	}
	return shared
}

// setShared runs a CONFIG SET that includes replicated directives. Those go through the log first.
// Then all pairs are set on this node.
func (srv *Server) setShared(s *clients.Session, shared, pairs [][2]string) resp.Value {
	finish := s.Suspend()
	srv.submitDirectives(srv.group.Settings.EncodeChange(shared), func(reply []byte, _ bool) {
		errReply, failed := strings.CutPrefix(strings.TrimSpace(string(reply)), "-")
		finish(func() resp.Value {
			if failed {
				return resp.Error(errReply)
			}
			return srv.setLocalAfterCommit(s, pairs)
		})
	})
	return resp.None
}

// setLocalAfterCommit sets pairs on this node after their replicated part was committed. They were
// checked before, so this fails only if a TLS file or a process limit has changed since.
func (srv *Server) setLocalAfterCommit(s *clients.Session, pairs [][2]string) resp.Value {
	if err := srv.conf.ChangeAs(s.Peer().IsLocal, pairs, srv.reviewConf); err != nil {
		return resp.Error("ERR the directives of the whole cluster are set, but not those of this node: " + err.Error())
	}
	return resp.OK()
}

// applyConf puts changed directives of the node into effect. Packages clients and commit subscribe
// to their own.
func (srv *Server) applyConf(changed []string) {
	view := srv.conf.View()
	if slices.ContainsFunc(changed, isTLS) && (view.Int("tls-port") != 0 || etcdHasTLS(view)) {
		srv.certificates.clientTLS.Use()
	}
	if slices.ContainsFunc(changed, isTLS) {
		srv.certificates.wake()
	}
	if slices.Contains(changed, "requirepass") && !srv.users.GroupSupportsUsers() {
		srv.users.SetLocalPassword(view.String("requirepass"))
	}
	if srv.replica != nil && (slices.Contains(changed, "heartbeat-interval") || slices.Contains(changed, "election-timeout")) {
		srv.log.Info("heartbeat-interval and election-timeout take effect when this member restarts")
	}
	if srv.replica != nil && slices.Contains(changed, "read-consistency") {
		srv.replica.SetLeases(view.String("read-consistency") == "lease")
	}
	if srv.maintenance != nil {
		srv.maintenance.wake()
	}
	if srv.machine != nil && slices.ContainsFunc(changed, limitsData) {
		srv.memory.enforce()
	}
}

// setPassword is CONFIG SET with requirepass. All members must agree on the password, so it enters
// the log before this node changes its configuration.
func (srv *Server) setPassword(s *clients.Session, password string, shared, pairs [][2]string) resp.Value {
	return s.ChangeUsers(func(now accounts.AppliedUsers) ([]keyspace.User, error) { return now.WithPassword(password) }, func() resp.Value {
		if len(shared) > 0 {
			srv.submitDirectives(srv.group.Settings.EncodeChange(shared), func([]byte, bool) {})
		}
		return srv.setLocalAfterCommit(s, pairs)
	})
}

// passwordOf returns the new value of requirepass, if that is among the directives to be set.
func passwordOf(set *conf.Set, pairs [][2]string) (password string, found bool) {
	for _, p := range pairs {
		if d, ok := set.Lookup(p[0]); ok && d.Name == "requirepass" {
			password, found = p[1], true
		}
	}
	return password, found
}
