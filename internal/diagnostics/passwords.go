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

// FailedLoginLog logs which hosts fail to log in, without a line for each attempt.
type FailedLoginLog struct {
	mu             sync.Mutex
	failuresByHost map[string]failedLogins
}

// failedLogins describes the failed logins from one host.
type failedLogins struct {
	lastLoggedNanos int64 // when the last log line about the host was written, in monotonic nanoseconds
	unloggedCount   int   // how many attempts failed after that line
}

// Record logs a failed login. If the same host was logged within the last minute, Record only
// counts the attempt, and the next line includes it. now is in monotonic nanoseconds.
func (l *FailedLoginLog) Record(log *slog.Logger, from string, now int64) {
	host, _, err := net.SplitHostPort(from)
	if err != nil {
		host = from
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	a, known := l.failuresByHost[host]
	a.unloggedCount++
	if known && now-a.lastLoggedNanos < int64(wrongPasswordEvery) {
		l.failuresByHost[host] = a
		return
	}
	if l.failuresByHost == nil || len(l.failuresByHost) >= wrongPasswordHosts {
		l.failuresByHost = map[string]failedLogins{}
	}
	l.failuresByHost[host] = failedLogins{lastLoggedNanos: now}
	log.Warn("A client gave a wrong user name or password", "from", from, "attempts", a.unloggedCount)
}
