package clients

import (
	"runtime"
	"sync/atomic"
	"testing"
	"time"
)

// TestSignsOfLifeEnd before the file begins, which one of them would spoil: their end waits for one that is under way.
func TestSignsOfLifeEnd(t *testing.T) {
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
