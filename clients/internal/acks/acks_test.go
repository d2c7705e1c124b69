package acks

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestAwait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const dead, fast, slow, hung = 0, 1, 2, 30 // each takes that many seconds to answer
		var hasRecovered atomic.Bool
		c := Counter{Ask: func(member uint64) Outcome {
			<-time.After(time.Duration(member) * time.Second)
			switch {
			case member == dead:
				return Failed
			case member == hung && !hasRecovered.Load():
				return TimedOut
			}
			return Confirmed
		}}
		check := func(what string, members []uint64, wanted int, timeout time.Duration, want int, wantSeconds float64) {
			start, result := time.Now(), make(chan int, 1)
			c.Await(members, wanted, timeout, func(n int) { result <- n })
			if got := <-result; got != want || time.Since(start).Seconds() != wantSeconds {
				t.Errorf("%s: %d after %v, want %d after %v s", what, got, time.Since(start), want, wantSeconds)
			}
		}
		check("no members", nil, 1, 0, 0, 0)
		check("more than there are", []uint64{dead, fast, slow}, 9, 0, 2, 2)
		check("fewer than there are", []uint64{fast, slow}, 1, 0, 1, 1)
		check("an earlier call does not count", []uint64{slow}, 1, 0, 1, 3)
		check("a timeout", []uint64{fast, hung}, 2, 5*time.Second, 1, 5)
		check("the member's call times out", []uint64{fast, hung}, 2, 0, 1, 25)
		check("it is left out then", []uint64{fast, hung}, 2, 0, 1, 1)
		hasRecovered.Store(true)
		<-time.After(time.Minute)
		check("until it answers", []uint64{fast, hung}, 2, 0, 2, 30)
	})
}

func TestAnsweredRequestsCauseNoCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int64
		c := Counter{Ask: func(uint64) Outcome {
			calls.Add(1)
			<-time.After(time.Minute)
			return Confirmed
		}}
		for range 2 {
			c.Await([]uint64{1}, 1, time.Second, func(int) {})
			synctest.Wait()
		}
		if <-time.After(time.Hour); calls.Load() != 1 {
			t.Errorf("the member has got %d calls", calls.Load())
		}
	})
}
