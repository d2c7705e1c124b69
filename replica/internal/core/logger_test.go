package core

import (
	"log/slog"
	"strings"
	"testing"
)

// The library relies on its fatal messages to stop the node. Of the others, users see only errors.
func TestLevelsOfTheLibrary(t *testing.T) {
	for level, want := range map[slog.Level]int{slog.LevelInfo: 1, slog.LevelDebug: 3, levelTrace: 4} {
		var log strings.Builder
		var reasons string
		l := raftLogger{slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: level})), func(r string) { reasons += r }}
		for _, write := range []func(...any){l.Debug, l.Info, l.Warning, l.Error, l.Fatal, l.Panic} {
			write("5%")
		}
		l.Fatalf("%d", 6)
		l.Panicf("%d", 7)
		if strings.Count(log.String(), "msg=5% ") != want || reasons != "5%5%67" {
			t.Errorf("at level %v the log is %q, and the fatal reasons are %q", level, log.String(), reasons)
		}
	}
}
