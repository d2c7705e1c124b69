package server

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestWriteErrorsAreRateLimited: only one of many errors is logged, without its stack trace.
func TestWriteErrorsAreRateLimited(t *testing.T) {
	var out bytes.Buffer
	tr := &writeErrorThrottle{log: slog.New(slog.NewTextHandler(&out, nil))}
	for range 1000 {
		tr.report(errors.New("no space left on device\n(1) attached stack trace"))
	}
	if said := out.String(); strings.Count(said, "\n") != 1 || strings.Contains(said, "stack") || !strings.Contains(said, "no space left") {
		t.Errorf("said %q", said)
	}
}

// TestWriteErrorsBackOff: a failed write is not retried at once, and the delay ends when nothing
// has failed for a while.
func TestWriteErrorsBackOff(t *testing.T) { synctest.Test(t, checkBackOff) }

func checkBackOff(t *testing.T) {
	tr := &writeErrorThrottle{log: slog.New(slog.DiscardHandler)}
	began := time.Now()
	tr.backOff()
	if took := time.Since(began); took >= retryPause {
		t.Errorf("without trouble the store waited %s", took)
	}
	tr.report(errors.New("no space left on device"))
	tr.backOff()
	if took := time.Since(began); took < retryPause {
		t.Errorf("tried again after %s", took)
	}
}
