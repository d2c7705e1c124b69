package etcd

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestReadsShareReadIndexRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked, waited := make(chan func(error), 1), time.Duration(0)
		answer := func(err error) {
			began := time.Now()
			done := <-asked
			waited += time.Since(began)
			<-time.After(time.Second)
			done(err)
		}
		r := readBatcher{readIndex: func(done func(error)) { asked <- done }}
		join := func(n int) (q *readIndexRequest) {
			for range n {
				q = r.join()
			}
			return q
		}
		first, second := join(1), join(batchReadsMin)
		answer(nil)
		if <-first.done; first == second || len(asked) > 0 || join(1) != second {
			t.Fatal("reads that came behind a question do not wait together for the next one")
		}
		answer(errors.New("no quorum"))
		if <-second.done; second.err == nil || waited > 0 {
			t.Errorf("after %v the error is %v", waited, second.err)
		}
		for range 3 {
			join(1)
			answer(nil)
		}
		if waited != batchWaitMax {
			t.Errorf("three single reads have waited %v, want one wait of %v", waited, batchWaitMax)
		}
	})
}
