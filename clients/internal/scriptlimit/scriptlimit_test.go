package scriptlimit

import "testing"

func TestScriptLimiter(t *testing.T) {
	var limiter Limiter
	limiter.SetLimit(3<<20, 1<<20)
	for i := range 3 {
		if limiter.Acquire() != nil {
			t.Fatalf("script %d waits, though three have room", i+1)
		}
	}
	fourth, fifth := limiter.Acquire(), limiter.Acquire()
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
	if limiter.Release(); !runs(fourth) || runs(fifth) {
		t.Error("the end of a script does not let exactly the next one run")
	}
	if limiter.SetLimit(0, 1<<20); !runs(fifth) {
		t.Error("a script waits without a limit")
	}
}
