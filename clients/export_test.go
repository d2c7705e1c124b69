package clients

import (
	"runtime"
	"sync/atomic"
	"testing"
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
