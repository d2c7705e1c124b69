package clients

import "testing"

func TestScriptsTakeTurns(t *testing.T) {
	var turns scriptTurns
	turns.limit(12<<20, 1<<20)
	for i := range 3 {
		if turns.begin() != nil {
			t.Fatalf("script %d waits, though three have room", i+1)
		}
	}
	fourth, fifth := turns.begin(), turns.begin()
	runs := func(turn <-chan struct{}) bool {
		select {
		case <-turn:
			return true
		default:
			return turn == nil
		}
	}
	if runs(fourth) {
		t.Error("a fourth script runs")
	}
	if turns.end(); !runs(fourth) || runs(fifth) {
		t.Error("the end of a script does not let exactly the next one run")
	}
	if turns.limit(0, 1<<20); !runs(fifth) {
		t.Error("a script waits without a limit")
	}
}
