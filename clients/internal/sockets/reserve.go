package sockets

import (
	"bytes"
	"runtime"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/clients/accounts"
	"github.com/redoubt-db/redoubt/internal/budget"
	"github.com/redoubt-db/redoubt/resp"
)

// The members of a group call each other at their client ports, and must get through when clients
// have filled maxclients, or wait for their TLS handshakes. A connection does not say at first who
// has opened it, so its host decides, and then its first command.

const (
	ReservedConnsMax = 32 // beyond maxclients
	// firstCommandWaitMax is how long the refusal of such a connection waits for its first command.
	firstCommandWaitMax = time.Second

	memberHostsMax = 256
	memberHostTTL  = time.Minute

	busyCPUShare = 0.6
)

// MemberHosts are the hosts from which RAFT HELLO has come lately. Any goroutine may use it.
type MemberHosts struct {
	mu          sync.Mutex
	seenAtNanos map[string]int64
}

// Add records a call from a host.
func (m *MemberHosts) Add(host string, now int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.seenAtNanos == nil || len(m.seenAtNanos) >= memberHostsMax { // the members call again within a second
		m.seenAtNanos = map[string]int64{}
	}
	m.seenAtNanos[host] = now
}

func (m *MemberHosts) has(host string, now int64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	at, ok := m.seenAtNanos[host]
	return ok && time.Duration(now-at) < memberHostTTL
}

// beginsAsMember reports whether the first input of a connection is what a member sends.
func beginsAsMember(input []byte) bool {
	var reader resp.Reader
	args, n, _ := reader.Next(input, &resp.Limits{MaxBulk: int64(len(input)), Query: int64(len(input))}, true)
	if n == 0 || len(args) < 2 {
		return false
	}
	command := string(bytes.Join(args[:2], []byte(" ")))
	return command == "AUTH "+accounts.MembersUser || command == "RAFT HELLO" || command == "RAFT MEMBER-CALL"
}

// configureHandshakes leaves half of the CPUs to the established connections and to Raft. They get
// more while they lack CPU time for their writes, since each new client would only add to those.
func (srv *Server) configureHandshakes() {
	meter := &budget.CPUMeter{CPUs: runtime.GOMAXPROCS(0)}
	srv.handshakes.RunningMax, srv.handshakes.Now = max(1, meter.CPUs/2), srv.Now
	srv.handshakes.Yields = func() bool {
		now := srv.Now()
		return meter.Demand(now, srv.handshakes.Worked()) > busyCPUShare && srv.WritesTimeOut(now)
	}
}
