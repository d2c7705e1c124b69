package export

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

// stalledSession runs nothing that is posted to it.
type stalledSession struct {
	Session
	wasPosted bool
}

func (s *stalledSession) Post(func()) { s.wasPosted = true }

func TestExportEndsIfClientStopsReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		transfer, start := &Transfer{ctx: t.Context(), session: &stalledSession{}}, time.Now()
		if err := transfer.send(strings.NewReader("REDIS")); err == nil || time.Since(start) != exportIdleMax {
			t.Errorf("after %v: %v", time.Since(start), err)
		}
	})
}

func TestUnreadableExportIsNotAnnounced(t *testing.T) {
	s := &stalledSession{}
	transfer := &Transfer{ctx: t.Context(), session: s}
	if err := transfer.send((*os.File)(nil)); !errors.Is(err, os.ErrInvalid) || s.wasPosted {
		t.Errorf("got %v; a length was sent: %v", err, s.wasPosted)
	}
}
