package server

import (
	"context"
	"net"
	"strconv"
	"time"

	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// failoverCommands declares FAILOVER, which transfers the leadership as in Redis. RAFT TRANSFER does the same.
func (srv *Server) failoverCommands() []sessionCommand {
	return []sessionCommand{declare.Node("FAILOVER", "[TO host port [FORCE]] [ABORT] [TIMEOUT milliseconds]", "Start a coordinated failover between this server and one of its replicas.", "6.2.0",
		command.AtLeast(1), declare.Operator|command.Stale, 0, srv.failover)}
}

// failoverOptions are the options of FAILOVER.
type failoverOptions struct {
	host   string // of the next leader; empty if none is named
	port   int64
	force  bool
	within time.Duration // TIMEOUT; 0 if none is given
}

func parseFailover(args [][]byte) (o failoverOptions, fault resp.Value) {
	for i := 1; i < len(args); i++ {
		left := len(args) - i - 1
		ok := true
		switch {
		case argv.Is(args[i], "TIMEOUT") && left >= 1 && o.within == 0:
			var ms int64
			if ms, ok = keyspace.ParseInt(args[i+1]); ok && ms <= 0 {
				return o, resp.Error("ERR FAILOVER timeout must be greater than 0")
			}
			o.within = time.Duration(min(ms, int64(time.Hour/time.Millisecond))) * time.Millisecond
			i++
		case argv.Is(args[i], "TO") && left >= 2 && o.host == "":
			o.host = string(args[i+1])
			o.port, ok = keyspace.ParseInt(args[i+2])
			i += 2
		case argv.Is(args[i], "FORCE"):
			o.force = true
		default:
			return o, argv.ErrSyntax
		}
		if !ok {
			return o, argv.ErrNotInteger
		}
	}
	return o, resp.None
}

// failover transfers the leadership, and replies when that has ended. Nothing continues after the reply, so ABORT never finds a failover in progress.
func (srv *Server) failover(s *clients.Session, args [][]byte) resp.Value {
	if len(args) == 2 && argv.Is(args[1], "ABORT") {
		return resp.Error("ERR No failover in progress.")
	}
	o, fault := parseFailover(args)
	switch {
	case !fault.IsNone():
		return fault
	case !srv.leads():
		return resp.Error("ERR FAILOVER is not valid when server is a replica.")
	case len(srv.replica.Membership().Voters) < 2:
		return resp.Error("ERR FAILOVER requires connected replicas.")
	case o.force && (o.within == 0 || o.host == ""):
		return resp.Error("ERR FAILOVER with force option requires both a timeout and target HOST and IP.")
	case o.host == "":
		return srv.transferWithin(s, o.within, 0)
	}
	node, ok := srv.group.Lookup(net.JoinHostPort(o.host, strconv.FormatInt(o.port, 10)))
	if !ok || node == srv.replica.ID() {
		return resp.Error("ERR FAILOVER target HOST and PORT is not a replica.")
	}
	return srv.transferWithin(s, o.within, node)
}

// transferWithin transfers the leadership to a node, or to any other voter that answers if node is 0. It gives up after within. If within is 0, the usual limit for
// changes of the group applies.
func (srv *Server) transferWithin(s *clients.Session, within time.Duration, node uint64) resp.Value {
	for _, voter := range srv.replica.Membership().Voters {
		if _, there := srv.group.News(voter); there && node == 0 {
			node = voter
		}
	}
	if node == 0 {
		return resp.Error("ERR there is no other voter that answers")
	}
	return srv.changing(s, func(ctx context.Context) error {
		if within > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, within)
			defer cancel()
		}
		return srv.replica.Transfer(ctx, node)
	})
}
