package replica

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// fakeWithdrawals takes back requests of a bench, which are single bytes.
type fakeWithdrawals struct {
	isHolding bool
	withdrawn map[byte]bool
	removed   []int
}

func (w *fakeWithdrawals) NoteAbsence(time.Duration) {}
func (w *fakeWithdrawals) NoteNewLeader()            {}
func (w *fakeWithdrawals) HoldsProposals() bool      { return w.isHolding }

func (w *fakeWithdrawals) HasWithdrawn(b *Batch[*local]) bool {
	return slices.ContainsFunc(b.EncodedRequests, func(request byte) bool { return w.withdrawn[request] })
}

func (w *fakeWithdrawals) RemoveWithdrawn(b *Batch[*local]) {
	var rest []byte
	for _, request := range b.EncodedRequests {
		if w.withdrawn[request] {
			w.removed = append(w.removed, int(request))
		} else {
			rest = append(rest, request)
		}
	}
	b.InlineOpCount += len(b.EncodedRequests) - len(rest)
	b.EncodedRequests = rest
	b.RequestCount = len(rest)
}

// Earlier proposals arrive late or never. A removed request is not applied, and the others keep the
// laws of TestBatcherLaws.
func TestWithdrawnRequestsAreNotProposedAgain(t *testing.T) {
	removed := 0
	for seed := range uint64(300) {
		chance := rand.New(rand.NewPCG(seed, 2))
		w := &fakeWithdrawals{withdrawn: map[byte]bool{}}
		x := newBench(t, BatcherOptions[*local]{BatchesInFlightMax: 1 + int(seed%3), BatchBytesMax: 8, Withdrawals: w})
		x.treat = func() treatment { return treatment(chance.IntN(int(holdLost) + 1)) }
		x.elect(1, true)
		for x.next < 200 {
			switch chance.IntN(6) {
			case 0:
				x.request(1 + chance.IntN(3))
			case 1:
				w.withdrawn[byte(max(0, x.next-1-chance.IntN(8)))] = x.next > 0
			case 2:
				w.isHolding = chance.IntN(4) == 0
				x.b.Resume()
			case 3:
				if len(x.pending) > 0 {
					x.release(chance.IntN(len(x.pending)), chance.IntN(3) > 0)
				}
			default:
				x.pass(time.Duration(chance.IntN(20)) * time.Millisecond)
			}
		}
		w.isHolding = false
		x.treat = func() treatment { return commit }
		for len(x.pending) > 0 {
			x.release(0, true)
		}
		for range 100 {
			x.pass(10 * time.Millisecond)
		}
		for _, request := range w.removed {
			x.decided[request] = errors.Join(x.decided[request], ErrNotApplied)
		}
		x.check()
		removed += len(w.removed)
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
	if removed == 0 {
		t.Error("no request was removed")
	}
}

func TestNothingIsProposedDuringAReview(t *testing.T) {
	w := &fakeWithdrawals{withdrawn: map[byte]bool{0: true}}
	x := newBench(t, BatcherOptions[*local]{Withdrawals: w})
	x.elect(1, true)
	w.isHolding = true
	x.request(2)
	x.pass(time.Second)
	if len(x.applied) > 0 {
		t.Fatalf("%v were applied", x.applied)
	}
	w.isHolding = false
	x.b.Resume()
	if !slices.Equal(x.applied, []int{1}) {
		t.Errorf("%v were applied, want [1]", x.applied)
	}
}
