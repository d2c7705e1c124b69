package replica

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
)

// TestBatcherLaws loses, delays and repeats proposals at random. A request is applied at most once,
// in order, and exactly once if its client was told so. In the end every client has a reply.
func TestBatcherLaws(t *testing.T) {
	for seed := range uint64(600) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			chance := rand.New(rand.NewPCG(seed, 1))
			x := newBench(t, BatcherOptions[*local]{
				BatchesInFlightMax: 1 + int(seed%3), BatchBytesMax: 8,
				WriteTimeout: time.Duration(1+chance.IntN(50)) * 10 * time.Millisecond,
			})
			x.dedupe, x.defers = seed%2 == 0, seed%5 < 2
			x.treat = func() treatment { return treatment(chance.IntN(int(holdLost) + 1)) }
			term := uint64(1)
			x.elect(term, true)
			for x.next < 200 {
				switch chance.IntN(8) {
				case 0, 1, 2:
					x.request(1 + chance.IntN(3))
				case 3:
					term += uint64(chance.IntN(2))
					x.elect(term, chance.IntN(3) > 0)
				case 4, 5:
					switch n := len(x.pending); {
					case n > 0 && chance.IntN(10) == 0:
						x.skip(1 + chance.IntN(n))
					case n > 0:
						x.release(chance.IntN(n), chance.IntN(3) > 0)
					}
				default:
					x.pass(time.Duration(chance.IntN(20)) * time.Millisecond)
				}
			}
			for len(x.pending) > 0 {
				x.release(chance.IntN(len(x.pending)), chance.IntN(3) > 0)
			}
			x.treat = func() treatment { return commit }
			x.elect(term+1, true)
			for range 100 {
				x.pass(10 * time.Millisecond)
			}
			x.check()
			if t.Failed() {
				t.FailNow()
			}
		})
		if t.Failed() {
			return
		}
	}
}
