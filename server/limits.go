package server

import (
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
)

// limits are the directives that every command is checked against. They are read again only when the configuration changes.
type limits struct {
	resp.Limits
	Request int64 // max-request-size, in bytes of an encoded request
	Output  conf.OutputLimit
	PubSub  conf.OutputLimit // replaces Output for clients with a subscription
}

// guard refuses commands that may grow the data while one of its fields is set. A command is refused before it is proposed, and never in apply, since
// the fields may differ from node to node.
type guard struct {
	noMemory atomic.Bool // the data exceed maxmemory: see coolDown
	noSpace  atomic.Bool // free disk space is below free-space-reserve
	overFull atomic.Bool // the alarm NOSPACE is raised
	foreign  atomic.Bool // this node, a cluster of one, has raised the alarm FOREIGN
	mostFull atomic.Bool // the voters with free disk space are no quorum: see Group.QuorumHasRoom
}

var (
	oomReply      = resp.Error("OOM command not allowed when used memory > 'maxmemory'.")
	overFullReply = resp.Error("NOSPACE a member's data are above quota-bytes; delete and compact, or raise it; see RAFT ALARM LIST")
	mostFullReply = resp.Error("NOSPACE the members whose disks have room are no quorum; make room on the others; see RAFT ALARM LIST")
	noSpaceReply  = resp.Error("NOSPACE free disk space is below free-space-reserve; delete or compact, or make room")
)

// busyReply refuses writes while this node is too far behind to apply them in time. A write with this reply was not proposed.
var busyReply = resp.Error("BUSY this node has not applied yet what is committed, or has too much waiting; the command was not applied, try again")

// refusal returns the error for commands that may grow the data, or None if they are allowed.
func (g *guard) refusal() resp.Value {
	switch {
	case g.foreign.Load():
		return resp.Error("READONLY " + members.ClaimedReason)
	case g.noSpace.Load():
		return noSpaceReply
	case g.overFull.Load():
		return overFullReply
	case g.mostFull.Load():
		return mostFullReply
	case g.noMemory.Load():
		return oomReply
	}
	return resp.None
}

// refusal returns the guard's refusal. If there is none, it refuses the present command if waitsForRoom found no memory for it.
func (s *session) refusal() resp.Value {
	if r := s.srv.guard.refusal(); !r.IsNone() || !s.noRoom {
		return r
	}
	return oomReply
}

// applyConf puts the configuration into force. changed names the directives that have changed.
func (srv *Server) applyConf(changed []string) {
	view := srv.conf.View()
	srv.limits.Store(&limits{
		Limits: resp.Limits{
			MaxBulk: view.Bytes("proto-max-bulk-len"),
			Query:   view.Bytes("client-query-buffer-limit"),
		},
		Request: view.Bytes("max-request-size"),
		Output:  view.OutputLimit("normal"),
		PubSub:  view.OutputLimit("pubsub"),
	})
	if slices.ContainsFunc(changed, isTLS) && view.Int("tls-port") != 0 {
		srv.secure.Use()
	}
	if slices.Contains(changed, "requirepass") && !srv.usersInForce() {
		srv.users.GivePassword(view.String("requirepass"))
	}
	if srv.replica != nil && (slices.Contains(changed, "heartbeat-interval") || slices.Contains(changed, "election-timeout")) {
		srv.log.Info("heartbeat-interval and election-timeout count from the next start of this member on")
	}
	srv.slow.Configure(time.Duration(view.Int("slowlog-log-slower-than"))*time.Microsecond, view.Int("slowlog-max-len"))
	srv.configureRoom(view)
	if srv.machine != nil && (slices.Contains(changed, "maxmemory") || slices.Contains(changed, "maxmemory-policy")) {
		srv.coolDown()
	}
	srv.evictClients(srv.clientMemory.setLimit(clientsMemory(view)), nil)
	srv.latency.Configure(time.Duration(view.Int("latency-monitor-threshold")) * time.Millisecond)
	srv.histograms.Store(view.Bool("latency-tracking"))
	srv.limitCaches(view.Int("tracking-table-max-keys"))
	if b := srv.ready.Load(); b != nil {
		b.SetWriteTimeout(writeTimeout(view))
	}
}

func writeTimeout(view *conf.View) time.Duration {
	return time.Duration(view.Int("write-timeout")) * time.Millisecond
}

// inForce returns e, or an error if some members may be of a version without that command.
func (srv *Server) inForce(e *entry) (*entry, resp.Value) {
	if e.Needs != 0 && uint64(e.Needs) > srv.machine.Semantics() {
		e.stats.rejected.Add(1)
		return nil, resp.Error("ERR '" + e.name + "' is in force when all members of the cluster are of a version that has it")
	}
	return e, resp.None
}

// admit decides whether to serve a new connection. It returns the error to send, or None.
func (srv *Server) admit(t transport) resp.Value {
	srv.stats.connections.Add(1)
	switch {
	case srv.net.refusing.Load():
		return resp.Error("LOADING Redoubt is not ready to accept connections")
	case srv.full():
		srv.stats.rejectedConnections.Add(1)
		return resp.Error("ERR max number of clients reached")
	case !srv.protectedModeAllows(t):
		srv.stats.rejectedConnections.Add(1)
		return protectedMode
	}
	return resp.None
}

// full reports whether the number of clients has reached maxclients.
func (srv *Server) full() bool { return srv.clients.len() >= int(srv.conf.Int("maxclients")) }

// protectedModeAllows reports whether protected mode lets a connection in. As in Redis, a node without a password then serves only loopback and unix
// sockets.
func (srv *Server) protectedModeAllows(t transport) bool {
	view := srv.conf.View()
	return !view.Bool("protected-mode") || !srv.users.Default().NoPass || isLocal(t)
}

func isLocal(t transport) bool {
	if t.Kind() == overUnix {
		return true
	}
	host, _, err := net.SplitHostPort(t.Remote())
	return err == nil && net.ParseIP(host).IsLoopback()
}

var protectedMode = resp.Error("DENIED Redoubt is running in protected mode because protected mode is enabled and no password is set for the default user. " +
	"In this mode connections are only accepted from the loopback interface. " +
	"If you want to connect from external computers, you may adopt one of the following solutions: " +
	"1) Just disable protected mode sending the command 'CONFIG SET protected-mode no' from the loopback interface by connecting from the same host the server is running on, " +
	"however MAKE SURE it is not publicly accessible from internet if you do so. Use CONFIG REWRITE to make this change permanent. " +
	"2) Alternatively you can just disable the protected mode by editing the configuration file, and setting the protected mode option to 'no', and then restarting the server. " +
	"3) If you started the server manually just for testing, restart it with the '--protected-mode no' option. " +
	"4) Set up an authentication password for the default user. " +
	"NOTE: You only need to do one of the above things in order for the server to start accepting connections from the outside.")

// allowed reports whether enable-debug-command or enable-module-command lets the session run a protected command.
func (srv *Server) allowed(s *session, e *entry) bool {
	return srv.conf.Allows(protectingDirective(e), isLocal(s.conn))
}

func protectingDirective(e *entry) string {
	if strings.HasPrefix(e.name, "module") {
		return "enable-module-command"
	}
	return "enable-debug-command"
}

func protectedReply(e *entry) resp.Value {
	d := protectingDirective(e)
	return resp.Error("ERR " + e.Name + " command not allowed. If the " + d + " option is set to \"local\", you can run it from a local connection, " +
		"otherwise you need to set this option in the configuration file, and then restart the server.")
}
