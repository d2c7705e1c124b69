package main

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/conf"
)

// Testcontainers and similar tools wait for this line.
func TestReplacementOfRedisLogsItsReadyLine(t *testing.T) {
	for keepsFiles, want := range map[string]bool{"yes": true, "no": false} {
		set, _, err := conf.Load([]string{"--keep-redis-files", keepsFiles}, nil)
		if err != nil {
			t.Fatal(err)
		}
		var log strings.Builder
		logReady(slog.New(slog.NewTextHandler(&log, nil)), set, nil)
		if strings.Contains(log.String(), "* Ready to accept connections") != want {
			t.Errorf("with keep-redis-files %s: %s", keepsFiles, &log)
		}
	}
}

func TestLogLevelFollowsConfigSet(t *testing.T) {
	set, _, err := conf.Load([]string{"--loglevel", "warning"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	logger, _, err := openLog(set, 0o777)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name     string
		minLevel slog.Level
	}{{"warning", slog.LevelWarn}, {"debug", slog.LevelDebug}, {"notice", slog.LevelInfo}, {"verbose", slog.LevelDebug}} {
		if err := set.Change([][2]string{{"loglevel", c.name}}); err != nil {
			t.Fatal(err)
		}
		if !logger.Enabled(t.Context(), c.minLevel) || logger.Enabled(t.Context(), c.minLevel-1) {
			t.Errorf("after CONFIG SET loglevel %s the log does not begin at %v", c.name, c.minLevel)
		}
	}
}
