package main

import (
	"math"
	"os/exec"
	"strings"
	"testing"
)

// TestNoSuchTest: redis-benchmark ends without an error if it does not know a test. Two idle
// servers must not be reported as equally fast.
func TestNoSuchTest(t *testing.T) {
	for _, program := range []string{"redis-server", "redis-benchmark"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("%s is not installed: %v", program, err)
		}
	}
	o := options{commands: [2]string{"redis", "redis"}, test: "NOSUCH", pipeline: "1", clients: "2", rounds: 2, seconds: 0.01}
	if err := run(o); err == nil || !strings.Contains(err.Error(), `"NOSUCH"`) {
		t.Errorf("%v, want one that names the test", err)
	}
}

// TestRatio: neighbours are compared, so changes that affect both have no effect, and single
// outliers are left out.
func TestRatio(t *testing.T) {
	var a, b []float64
	for i := range 100 {
		speed := float64(1 + i%7) // of the machine
		a, b = append(a, 1000*speed), append(b, 1100*speed)
	}
	b[3], b[50] = 1, 1e9
	if mean, off := ratio(a, b); math.Abs(mean-1.1) > 1e-9 || off > 1e-9 {
		t.Errorf("%v +- %v, want 1.1 +- 0", mean, off)
	}
	if mean, off := ratio([]float64{2, 2, 2, 2}, []float64{1, 3, 1, 3}); mean != 1 || math.Abs(off-math.Sqrt(1.0/12)) > 1e-9 {
		t.Errorf("%v +- %v, want 1 +- 0.289", mean, off)
	}
}
