package main

import (
	"log/slog"
	"testing"

	"github.com/redoubt-db/redoubt/conf"
)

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
