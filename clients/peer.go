package clients

import (
	"sync/atomic"
	"time"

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
	SeesOneServer    bool   // it has come through a load balancer: see balancer.go
}

// Peer describes the client. Only the session's loop may call it.
func (s *Session) Peer() Peer {
	return Peer{
		ClientID: s.info.id, ClientName: s.clientName(), RemoteAddr: s.info.remoteAddr, IsLocal: isLocal(s.conn),
		UsesTLS: s.info.kind == overTLS, IsSentinel: s.isSentinel(), InTransaction: s.transaction.running != nil,
		Proto: s.proto, DB: s.db, AllowsStaleReads: s.allowsStaleReads, LastWriteRev: s.lastWriteRev,
		LongDoubles: s.svc.longDoubles.Load(), SeesMaster: s.reportedRole == reportedMaster, SeesOneServer: seesOneServer(s),
	}
}

// clientInfo is the part of a session that other goroutines may read, for CLIENT LIST.
type clientInfo struct {
	id                 uint64
	remoteAddr         string
	remoteHost         string // host part of remoteAddr, as it is recorded with changes
	localAddr          string
	kind               transportKind
	fd                 int
	connectedAt        time.Time
	db                 atomic.Uint32
	lastUsedNanos      atomic.Int64 // monotonic nanoseconds
	lastCommand        atomic.Pointer[commandEntry]
	isMemberCall       atomic.Bool // that command is one of the members', and was not refused
	name               atomic.Pointer[string]
	user               atomic.Pointer[string]
	multiCommandCount  atomic.Int32 // queued commands, -1 outside MULTI
	watchedKeyCount    atomic.Int32
	unparsedBytes      atomic.Int64 // bytes not yet parsed
	unsentBytes        atomic.Int64 // bytes not yet sent
	multiBytes         atomic.Int64 // bytes of commands queued in MULTI
	memoryBytes        atomic.Int64 // total bytes
	proto              atomic.Int32
	flags              atomic.Uint32
	subscriptionCounts [subKinds]atomic.Int32
	redirectClientID   atomic.Int64 // client that receives this one's invalidations; 0 is itself, -1 none
	libName            atomic.Pointer[string]
	libVer             atomic.Pointer[string]
}

// Flags in clientInfo.flags, which CLIENT LIST shows as letters.
const (
	flagNoEvict uint32 = 1 << iota
	flagNoTouch
	flagMonitor
	flagKilled
	flagClosed // not shown
	flagGone   // not shown: see [sessionInput.isGone]
	flagPubSub
	flagBlocked
	flagReplica // receives a copy of all data by SYNC
	flagTracking
	flagRedirectBroken // with flagTracking: the client in REDIRECT is gone
	flagBroadcast      // with flagTracking: BCAST
	flagReceiver       // not shown: a client has named it in REDIRECT
)

func (s *Session) setFlag(f uint32, on bool) {
	if on {
		s.info.flags.Or(f)
	} else {
		s.info.flags.And(^f)
	}
}
