package nodestate

import (
	"cmp"
	"math/rand/v2"
	"testing"
)

func TestStateAgreesWithAMap(t *testing.T) {
	var s State
	model, rng := map[Cause]string{}, rand.New(rand.NewPCG(1, 2))
	for step := range 10_000 {
		cause, reason := Starting+Cause(rng.IntN(int(ClaimedByCluster))), []string{"", "", "", "a", "b"}[rng.IntN(5)]
		_, wasSet := model[cause]
		if model[cause] = reason; reason == "" {
			delete(model, cause)
		}
		if got := s.Set(cause, reason); got != (wasSet != (reason != "")) {
			t.Fatalf("step %d: Set(%d, %q) = %t, and the cause held before: %t", step, cause, reason, got, wasSet)
		}
		for c := Starting; c <= ClaimedByCluster; c++ {
			if s.Reason(c) != model[c] || s.Has(c) != (model[c] != "") {
				t.Fatalf("step %d: Reason(%d) = %q, want %q", step, c, s.Reason(c), model[c])
			}
		}
		outOfService := cmp.Or(model[Split], model[Outvoted], model[StaleKeys])
		if s.IsServing() != (len(model) == 0) || s.IsStarting() != (model[Starting] != "") || s.OutOfServiceReason() != outOfService {
			t.Fatalf("step %d: with %v: serving %t, starting %t, out of service %q",
				step, model, s.IsServing(), s.IsStarting(), s.OutOfServiceReason())
		}
	}
}
