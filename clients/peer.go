package clients

import (
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/resp"
)

// Peer describes the client of a session at one moment. It is a copy, so other goroutines may use
// it.
type Peer struct {
	ID      uint64
	Name    string // the name that is recorded with its changes
	Remote  string
	Local   bool // the client is on this machine
	TLS     bool
	Proto   resp.Protocol
	DB      uint32
	Stale   bool   // READONLY: its reads may be stale
	LastRev uint64 // main revision of its last write
}

// Peer describes the client. Only the session's loop may call it.
func (s *Session) Peer() Peer {
	return Peer{
		ID: s.info.id, Name: s.clientName(), Remote: s.info.remote, Local: isLocal(s.conn), TLS: s.info.kind == overTLS,
		Proto: s.proto, DB: s.db, Stale: s.staleReads, LastRev: s.lastRev,
	}
}

// clientInfo is the part of a session that other goroutines may read, for CLIENT LIST.
type clientInfo struct {
	id            uint64
	remote        string
	host          string // host part of remote, as it is recorded with changes
	local         string
	kind          transportKind
	fd            int
	created       time.Time
	db            atomic.Uint32
	lastUsed      atomic.Int64 // monotonic nanoseconds
	command       atomic.Pointer[entry]
	name          atomic.Pointer[string]
	user          atomic.Pointer[string]
	multiCommands atomic.Int32 // queued commands, -1 outside MULTI
	watchedKeys   atomic.Int32
	queryBytes    atomic.Int64 // bytes not yet parsed
	outputBytes   atomic.Int64 // bytes not yet sent
	multiBytes    atomic.Int64 // bytes of commands queued in MULTI
	memory        atomic.Int64 // total bytes
	proto         atomic.Int32
	flags         atomic.Uint32
	subs          [subKinds]atomic.Int32
	redirect      atomic.Int64 // client that receives this one's invalidations; 0 is itself, -1 none
	libName       atomic.Pointer[string]
	libVer        atomic.Pointer[string]
}

// Flags in clientInfo.flags, which CLIENT LIST shows as letters.
const (
	flagNoEvict uint32 = 1 << iota
	flagNoTouch
	flagMonitor
	flagKilled
	flagPubSub
	flagBlocked
	flagReplica // receives a copy of all data by SYNC
	flagTracking
	flagRedirectBroken // with flagTracking: the client in REDIRECT is gone
	flagBroadcast      // with flagTracking: BCAST
)

func (s *Session) setFlag(f uint32, on bool) {
	if on {
		s.info.flags.Or(f)
	} else {
		s.info.flags.And(^f)
	}
}
