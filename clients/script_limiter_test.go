package clients

import "testing"

func TestScriptLimiter(t *testing.T) {
	var limiter scriptLimiter
	limiter.setLimit(3<<20, 1<<20)
	for i := range 3 {
		if limiter.acquire() != nil {
			t.Fatalf("script %d waits, though three have room", i+1)
		}
	}
	fourth, fifth := limiter.acquire(), limiter.acquire()
	runs := func(admitted <-chan struct{}) bool {
		select {
		case <-admitted:
			return true
		default:
			return admitted == nil
		}
	}
	if runs(fourth) {
		t.Error("a fourth script runs")
	}
	if limiter.release(); !runs(fourth) || runs(fifth) {
		t.Error("the end of a script does not let exactly the next one run")
	}
	if limiter.setLimit(0, 1<<20); !runs(fifth) {
		t.Error("a script waits without a limit")
	}
}
