package clients

import (
	"errors"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// TestKeepalivesStop: keepalives stop before the file starts, because one would corrupt it.
// Stopping waits for a keepalive in progress.
func TestKeepalivesStop(t *testing.T) {
	begun, goOn := make(chan struct{}, 1), make(chan struct{})
	var ended atomic.Bool
	end := repeat(time.Microsecond, func() {
		select {
		case begun <- struct{}{}:
			<-goOn
			runtime.Gosched()
			ended.Store(true)
		default:
		}
	})
	<-begun
	close(goOn)
	end()
	if !ended.Load() {
		t.Error("a sign of life comes behind the end")
	}
}

func TestExportEndsIfClientStopsReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		transfer, start := &rdbTransfer{ctx: t.Context(), session: &Session{loop: &loop{wake: func() {}}}}, time.Now()
		if err := transfer.send(strings.NewReader("REDIS")); err == nil || time.Since(start) != exportIdleMax {
			t.Errorf("after %v: %v", time.Since(start), err)
		}
	})
}

func TestUnreadableExportIsNotAnnounced(t *testing.T) {
	l := &loop{wake: func() {}}
	transfer := &rdbTransfer{ctx: t.Context(), session: &Session{loop: l}}
	if err := transfer.send((*os.File)(nil)); !errors.Is(err, os.ErrInvalid) || l.Posted() {
		t.Errorf("got %v; a length was sent: %v", err, l.Posted())
	}
}
