package replica

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/lni/dragonboat/v4/logger"
)

// routing is the destination of dragonboat's messages. It is package state because dragonboat's is:
// a process has one logger factory, which can be set once.
var routing struct {
	once sync.Once
	to   atomic.Pointer[logSink]
}

type logSink struct {
	log     *slog.Logger
	onFatal func(message string)
}

// routeLogs sends dragonboat's log to l from now on. It also restores the output of the standard
// library's log, which one of dragonboat's imports changes.
func routeLogs(l *slog.Logger, onFatal func(string)) {
	routing.to.Store(&logSink{log: l, onFatal: onFatal})
	routing.once.Do(func() {
		logger.SetLoggerFactory(func(pkg string) logger.ILogger { return raftLogger{pkg: pkg} })
		log.SetOutput(stdOutput())
		shrinkEntrySlice()
	})
}

// stdOutput returns the original output of the standard library's log, from before one of
// dragonboat's imports changed it when the program was loaded.
func stdOutput() io.Writer {
	out := log.Writer()
	if strings.Contains(fmt.Sprintf("%T", out), "capnslog") {
		log.SetFlags(log.LstdFlags)
		return os.Stderr
	}
	return out
}

// fatal reports why the process is about to panic.
func fatal(reason, component string) {
	to := routing.to.Load()
	if to == nil {
		return
	}
	to.log.Error(strings.TrimSpace(reason), "component", "raft/"+component)
	if to.onFatal != nil {
		to.onFatal(strings.TrimSpace(reason))
	}
}

// raftLogger receives dragonboat's log. Its information and warnings are for debugging Raft: while
// there is no leader, it warns of each message. Most of its errors are temporary. Those of the
// transport come once a second while a member is away, which the alarm LOST reports once.
type raftLogger struct{ pkg string }

var _ logger.ILogger = raftLogger{}

func (raftLogger) SetLevel(logger.LogLevel) {}

func (l raftLogger) Debugf(format string, args ...any) {
	l.log(slog.LevelDebug-4, format, args)
}

func (l raftLogger) Infof(format string, args ...any) {
	l.log(slog.LevelDebug, format, args)
}

func (l raftLogger) Warningf(format string, args ...any) {
	l.log(slog.LevelDebug, format, args)
}

func (l raftLogger) Errorf(format string, args ...any) {
	level := slog.LevelInfo
	if l.pkg == "transport" {
		level = slog.LevelDebug
	}
	l.log(level, format, args)
}

// Panicf is called by dragonboat when it cannot continue: after a failed write of the log, an error
// of the state machine, or a broken invariant.
func (l raftLogger) Panicf(format string, args ...any) {
	message := fmt.Sprintf(format, args...)
	last := explain(message)
	fatal(last, l.pkg)
	panic(last)
}

func (l raftLogger) log(level slog.Level, format string, args []any) {
	to := routing.to.Load()
	if to == nil || !to.log.Enabled(context.Background(), level) {
		return
	}
	to.log.Log(context.Background(), level, fmt.Sprintf(format, args...), "component", "raft/"+l.pkg)
}

// explain prefixes dragonboat's last message with advice for the operator.
func explain(message string) string {
	for _, known := range []struct{ sign, advice string }{
		{"no space left on device", "the disk of the Raft log is full; free some space and start again, nothing acknowledged is lost"},
		{"disk quota exceeded", "the disk quota of the Raft log is used up; raise it and start again, nothing acknowledged is lost"},
		{"input/output error", "the disk of the Raft log failed; check it before starting again"},
		{"onDiskInitIndex", "the state on disk is older than the Raft log that belongs to it; restore both from the same backup"},
		{"new node at non-zero index", "the Raft log is gone but the state is not; restore both from the same backup"},
	} {
		if strings.Contains(message, known.sign) {
			return known.advice + ": " + message
		}
	}
	return message
}
