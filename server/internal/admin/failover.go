package admin

import (
	"context"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
)

// failoverCommands declares FAILOVER, which transfers the leadership as in Redis. RAFT TRANSFER
// does the same.
func (nd *Node) failoverCommands() []sessionCommand {
	return []sessionCommand{declare.Changing(declare.Group("FAILOVER", "[TO host port [FORCE]] [ABORT] [TIMEOUT milliseconds]",
		"Hands the leadership of the group to another voter.", "6.2.0",
		command.AtLeast(1), declare.Operator|command.Stale, 0, nd.failover))}
}

// failoverOptions are the options of FAILOVER.
type failoverOptions struct {
	targetHost string // of the next leader; empty if none is named
	targetPort int64
	force      bool
	timeout    time.Duration // TIMEOUT; 0 if none is given
}

func parseFailover(args [][]byte) (o failoverOptions, errReply resp.Value) {
	for i := 1; i < len(args); i++ {
		remaining := len(args) - i - 1
		ok := true
		switch {
		case argv.Is(args[i], "TIMEOUT") && remaining >= 1 && o.timeout == 0:
			var ms int64
			if ms, ok = keyspace.ParseInt(args[i+1]); ok && ms <= 0 {
				return o, resp.Error("ERR FAILOVER timeout must be greater than 0")
			}
			o.timeout = time.Duration(min(ms, int64(time.Hour/time.Millisecond))) * time.Millisecond
			i++
		case argv.Is(args[i], "TO") && remaining >= 2 && o.targetHost == "":
			o.targetHost = string(args[i+1])
			o.targetPort, ok = keyspace.ParseInt(args[i+2])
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

// failover transfers the leadership, and replies when that is done or has failed. Nothing continues
// after the reply, so ABORT never finds a failover in progress.
func (nd *Node) failover(s *clients.Session, args [][]byte) resp.Value {
	if len(args) == 2 && argv.Is(args[1], "ABORT") {
		return resp.Error("ERR No failover in progress.")
	}
	o, errReply := parseFailover(args)
	switch {
	case !errReply.IsNone():
		return errReply
	case !nd.Group.IsLeader():
		return resp.Error("ERR FAILOVER is not valid when server is a replica.")
	case len(nd.Replica.Membership().Voters) < 2:
		return resp.Error("ERR FAILOVER requires connected replicas.")
	case o.force && (o.timeout == 0 || o.targetHost == ""):
		return resp.Error("ERR FAILOVER with force option requires both a timeout and target HOST and IP.")
	case o.targetHost == "":
		return nd.transferWithin(s, o.timeout, 0)
	}
	node, ok := nd.Group.Lookup(net.JoinHostPort(o.targetHost, strconv.FormatInt(o.targetPort, 10)))
	if !ok || node == nd.Replica.ID() {
		return resp.Error("ERR FAILOVER target HOST and PORT is not a replica.")
	}
	return nd.transferWithin(s, o.timeout, node)
}

// clusterFailover runs CLUSTER FAILOVER, and replies when this node leads or the transfer has
// failed. FORCE and TAKEOVER change nothing: no node becomes the leader without a quorum, or
// without all acknowledged writes.
func (nd *Node) clusterFailover(s *clients.Session, args [][]byte) resp.Value {
	switch {
	case len(args) > 3:
		return argv.WrongSubcommand("CLUSTER", args[1])
	case len(args) == 3 && !argv.Is(args[2], "FORCE") && !argv.Is(args[2], "TAKEOVER"):
		return argv.ErrSyntax
	case nd.Group.IsLeader():
		return resp.Error("ERR You should send CLUSTER FAILOVER to a replica")
	}
	return nd.transferWithin(s, 0, nd.Replica.ID())
}

// transferWithin transfers the leadership to a node, or to any voter that keeps up if node is 0.
// If timeout is 0, the usual limit for membership changes applies.
func (nd *Node) transferWithin(s *clients.Session, timeout time.Duration, node uint64) resp.Value {
	if node == 0 && !nd.hasReachableSuccessor() {
		return resp.Error("ERR there is no other voter that answers")
	}
	return nd.changeMembership(s, func(ctx context.Context) error {
		if timeout > 0 {
			if nd.SentinelPort.Load() != nil {
				timeout += time.Second // the leader answers its clients first
			}
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, timeout)
			defer cancel()
		}
		if node == 0 {
			return nd.Replica.TransferToAny(ctx)
		}
		return nd.Replica.Transfer(ctx, node)
	})
}

func (nd *Node) hasReachableSuccessor() bool {
	return slices.ContainsFunc(nd.Replica.Membership().Voters, func(voter uint64) bool {
		_, reachable := nd.Group.RecentStatus(voter)
		return voter != nd.Replica.Leader().ID && (reachable || voter == nd.Replica.ID())
	})
}

// MakeLeader transfers the leadership to a member, and returns when that is done.
func (nd *Node) MakeLeader(node uint64) error {
	ctx, cancel := context.WithTimeout(context.Background(), members.ChangeMax)
	defer cancel()
	return nd.Replica.Transfer(ctx, node)
}
