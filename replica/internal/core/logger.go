package core

import (
	"context"
	"fmt"
	"log/slog"
)

// raftLogger receives the library's log. Even its warnings are for debugging Raft, since they
// describe events that the protocol handles.
type raftLogger struct {
	log   *slog.Logger
	fatal func(reason string)
}

const levelTrace = slog.LevelDebug - 4

// logf takes any arguments because the library's interface does.
func (l raftLogger) logf(level slog.Level, format string, args []any) {
	if l.log.Enabled(context.Background(), level) {
		l.log.Log(context.Background(), level, fmt.Sprintf(format, args...), "component", "raft")
	}
}

func (l raftLogger) Debugf(format string, args ...any)   { l.logf(levelTrace, format, args) }
func (l raftLogger) Infof(format string, args ...any)    { l.logf(slog.LevelDebug, format, args) }
func (l raftLogger) Warningf(format string, args ...any) { l.logf(slog.LevelDebug, format, args) }
func (l raftLogger) Errorf(format string, args ...any)   { l.logf(slog.LevelInfo, format, args) }
func (l raftLogger) Fatalf(format string, args ...any)   { l.fatal(fmt.Sprintf(format, args...)) }
func (l raftLogger) Panicf(format string, args ...any)   { l.fatal(fmt.Sprintf(format, args...)) }

func (l raftLogger) Debug(args ...any)   { l.Debugf("%s", fmt.Sprint(args...)) }
func (l raftLogger) Info(args ...any)    { l.Infof("%s", fmt.Sprint(args...)) }
func (l raftLogger) Warning(args ...any) { l.Warningf("%s", fmt.Sprint(args...)) }
func (l raftLogger) Error(args ...any)   { l.Errorf("%s", fmt.Sprint(args...)) }
func (l raftLogger) Fatal(args ...any)   { l.fatal(fmt.Sprint(args...)) }
func (l raftLogger) Panic(args ...any)   { l.fatal(fmt.Sprint(args...)) }
