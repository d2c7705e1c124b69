package diagnostics

import (
	"log/slog"
	"net"
	"sync"
	"time"
)

const (
	wrongPasswordEvery = time.Minute // minimum time between two log lines about the same host
	wrongPasswordHosts = 1000        // maximum number of hosts that are remembered at a time
)

// WrongPasswords logs which hosts fail to log in, without a line for each attempt.
type WrongPasswords struct {
	mu    sync.Mutex
	hosts map[string]attempts
}

// attempts describes the failed logins from one host.
type attempts struct {
	lastLogged int64 // when the last log line about the host was written, in monotonic nanoseconds
	unlogged   int   // how many attempts failed after that line
}

// Record logs a failed login. If the same host was logged within the last minute, Record only
// counts the attempt, and the next line includes it. now is in monotonic nanoseconds.
func (w *WrongPasswords) Record(log *slog.Logger, from string, now int64) {
	host, _, err := net.SplitHostPort(from)
	if err != nil {
		host = from
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	a, known := w.hosts[host]
	a.unlogged++
	if known && now-a.lastLogged < int64(wrongPasswordEvery) {
		w.hosts[host] = a
		return
	}
	if w.hosts == nil || len(w.hosts) >= wrongPasswordHosts {
		w.hosts = map[string]attempts{}
	}
	w.hosts[host] = attempts{lastLogged: now}
	log.Warn("A client gave a wrong user name or password", "from", from, "attempts", a.unlogged)
}
