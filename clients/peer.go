package clients

import (
	"sync/atomic"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/internal/registry"
	"github.com/redoubt-db/redoubt/clients/internal/sockets"
	"github.com/redoubt-db/redoubt/internal/nodeid"
	"github.com/redoubt-db/redoubt/internal/proxyheader"
	"github.com/redoubt-db/redoubt/resp"
)

// Peer describes the client of a session at one moment. It is a copy, so other goroutines may use
// it.
type Peer struct {
	ClientID         uint64
	ClientName       string // the name that is recorded with its changes
	RemoteAddr       string
	IsLocal          bool // the client is on this machine
	IsSentinel       bool // by its name
	UsesTLS          bool
	Proto            resp.Protocol
	DB               uint32
	AllowsStaleReads bool   // READONLY: its reads may be stale
	LongDoubles      bool   // it expects 17 digits, since the announced version is below 7.2
	InTransaction    bool   // the current command is part of EXEC
	LastWriteRev     uint64 // main revision of its last write
	SeesMaster       bool   // INFO shows it a master even if this member is a follower: see failover.go
	SpansShards      bool   // it takes all shards for one server: see shards.Cluster.IsOneServer
	SeesOneServer    bool   // it has come through a load balancer, or to a local member: see seesOneServer

	Rights *acl.Rights // nil if nothing is forbidden
}

// Peer describes the client. Only the session's loop may call it.
func (s *Session) Peer() Peer {
	return Peer{
		ClientID: s.info.ID, ClientName: s.clientName(), RemoteAddr: s.info.RemoteAddr, IsLocal: sockets.IsLocal(s.conn),
		UsesTLS: s.info.kind == sockets.TLS, IsSentinel: s.isSentinel(), InTransaction: s.transaction.running != nil,
		Proto: s.proto, DB: s.db, AllowsStaleReads: s.allowsStaleReads, LastWriteRev: s.lastWriteRev,
		LongDoubles: s.svc.longDoubles.Load(), SeesMaster: s.reportedRole == reportedMaster, SeesOneServer: seesOneServer(s),
		SpansShards: spansShards(s), Rights: s.rights(),
	}
}

func stringOr(s *string, otherwise string) string {
	if s == nil {
		return otherwise
	}
	return *s
}

// clientInfo is the part of a session that other goroutines may read.
type clientInfo struct {
	registry.Info
	kind         sockets.Kind
	lastCommand  atomic.Pointer[commandEntry]
	isMemberCall atomic.Bool // that command is one of the members', and was not refused
}

func (s *Session) setFlag(f uint32, on bool) {
	if on {
		s.info.Flags.Or(f)
	} else {
		s.info.Flags.And(^f)
	}
}

// seesOneServer reports whether INFO and ROLE hide the members from the client. In cluster mode
// they must agree with CLUSTER NODES.
//
// A health check that expects role:master must fail at a member without a leader. It passes at the
// followers that have one: they accept writes, and a real client may send the same header. Relayed
// clients see a master even during an election, because some ask only once. So do the clients of a
// local member.
func seesOneServer(s *Session) bool {
	origin := sockets.OriginOf(s.conn)
	if origin == proxyheader.Direct && nodeid.IsLocal(s.svc.replica.ID()) && s.loop != s.svc.listeners.inProcessLoop && !isMemberConn(s) {
		origin = proxyheader.Relayed
	}
	if origin == proxyheader.Direct || !s.svc.forwardsToShards {
		return false
	}
	return origin == proxyheader.Relayed || s.svc.replica.Leader().Known
}
