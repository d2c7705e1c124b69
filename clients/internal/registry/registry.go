// Package registry lists the connections of a node, and describes and selects them for CLIENT LIST
// and CLIENT KILL. It starts no goroutine, and any may use a List or an Info.
package registry

import (
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/keyspace/subscribers"
)

// Info describes one connection. The fields that are not atomic never change.
type Info struct {
	ID                 uint64
	RemoteAddr         string
	RemoteHost         string // host part of RemoteAddr, as it is recorded with changes
	LocalAddr          string
	IsUnix             bool // it uses the unix socket
	FD                 int
	ConnectedAt        time.Time
	DB                 atomic.Uint32
	LastUsedNanos      atomic.Int64 // monotonic nanoseconds
	LastOutputNanos    atomic.Int64 // monotonic nanoseconds; 0 before the first reply
	Name               atomic.Pointer[string]
	User               atomic.Pointer[string]
	MultiCommandCount  atomic.Int32 // queued commands, -1 outside MULTI
	WatchedKeyCount    atomic.Int32
	UnparsedBytes      atomic.Int64 // bytes not yet parsed
	UnsentBytes        atomic.Int64 // bytes not yet sent
	MultiBytes         atomic.Int64 // bytes of commands queued in MULTI
	MemoryBytes        atomic.Int64 // total bytes
	Proto              atomic.Int32
	Flags              atomic.Uint32
	SubscriptionCounts [subscribers.Kinds]atomic.Int32
	RedirectClientID   atomic.Int64 // client that receives this one's invalidations; 0 is itself, -1 none
	LibName            atomic.Pointer[string]
	LibVer             atomic.Pointer[string]
}

// IdleSinceNanos returns when the client last sent or was sent something.
func (c *Info) IdleSinceNanos() int64 { return max(c.LastUsedNanos.Load(), c.LastOutputNanos.Load()) }

// Flags in Info.Flags, which CLIENT LIST shows as letters.
const (
	NoEvict uint32 = 1 << iota
	NoTouch
	Monitor
	Killed
	Closed // not shown
	Gone   // not shown: the client can neither send nor read any more
	PubSub
	Blocked
	Replica // receives a copy of all data by SYNC
	Tracking
	RedirectBroken // with Tracking: the client in REDIRECT is gone
	Broadcast      // with Tracking: BCAST
	Receiver       // not shown: a client has named it in REDIRECT
)
