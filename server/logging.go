package server

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"
)

// pebbleLogger passes Pebble's messages to the server's log. Routine messages get the level debug.
type pebbleLogger struct {
	log     *slog.Logger
	onFatal func(reason string)
}

func (l pebbleLogger) Infof(format string, args ...any)  { l.log.Debug(fmt.Sprintf(format, args...)) }
func (l pebbleLogger) Errorf(format string, args ...any) { l.log.Error(fmt.Sprintf(format, args...)) }

// Fatalf exits the process, and must not return. Pebble calls it when it cannot continue. Only the
// first line of its message is used, since a stack trace may follow.
func (l pebbleLogger) Fatalf(format string, args ...any) {
	reason, _, _ := strings.Cut(fmt.Sprintf(format, args...), "\n")
	reason = "the store failed: " + reason + "; check the disk, and restore the data directory from a backup if it is damaged"
	l.onFatal(reason)
	panic(reason)
}

// logScriptMessage logs a text that a script passed to redis.log. The text is an attribute, so that
// it cannot be taken for a message of the server.
func (srv *Server) logScriptMessage(level int, text string) {
	levels := [...]slog.Level{slog.LevelDebug, slog.LevelDebug, slog.LevelInfo, slog.LevelWarn}
	srv.log.Log(context.Background(), levels[level], "redis.log", "text", text)
}

// writeErrorLogInterval is the shortest time between two log lines about failed writes of the
// store.
const writeErrorLogInterval = time.Second

// writeErrorThrottle limits how often failed writes of the store are retried and logged. Pebble
// itself retries at once, thousands of times a second, and each error contains a page of stack
// trace. If all were logged, a full disk would cause gigabytes of log within an hour.
type writeErrorThrottle struct {
	log *slog.Logger

	mu            sync.Mutex
	lastLoggedAt  time.Time // when an error was last logged
	lastErrorAt   time.Time // when the last error occurred
	unloggedCount int       // errors since lastLoggedAt
}

func (t *writeErrorThrottle) report(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unloggedCount++
	t.lastErrorAt = time.Now()
	if now := t.lastErrorAt; now.Sub(t.lastLoggedAt) >= writeErrorLogInterval {
		text, _, _ := strings.Cut(err.Error(), "\n")
		t.log.Error("the store could not write; it tries again", "err", text, "times", t.unloggedCount)
		t.lastLoggedAt, t.unloggedCount = now, 0
	}
}

// retryPause is how long the store must wait before it repeats a failed write. Each attempt costs a
// new file, and errors with their stack traces.
const retryPause = 100 * time.Millisecond

// backOff blocks for retryPause if a write failed just before. Pebble's goroutines call it before
// they write a table.
func (t *writeErrorThrottle) backOff() {
	t.mu.Lock()
	failed := time.Since(t.lastErrorAt) < retryPause
	t.mu.Unlock()
	if failed {
		time.Sleep(retryPause)
	}
}

// ongoing reports whether the store's writes still fail. Pebble retries a failed write soon, so
// they have recovered if there was no error for writeErrorLogInterval.
func (t *writeErrorThrottle) ongoing() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return time.Since(t.lastErrorAt) < writeErrorLogInterval
}
