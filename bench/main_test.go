package main

import (
	"errors"
	"math"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

func TestCompare(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the benchmarks need Linux")
	}
	var out strings.Builder
	if err := run(words("compare -only ^GET$|cache-aside -scale 0.001 -rounds 2 -slice 10ms -clients 2"), &out); err != nil {
		t.Fatal(err)
	}
	row := regexp.MustCompile(`(?m)^\| (GET|cache-aside)( \| \d[^|]*){6} \|$`)
	if got := len(row.FindAllString(out.String(), -1)); got != 2 {
		t.Errorf("%d rows of six numbers, want 2:\n%s", got, &out)
	}
}

func TestPercentile(t *testing.T) {
	rounds := latencies{{1, 2, 3, 900}, {1, 2, 4, 5}, {1, 2, 6, 7}}
	if median, p99 := rounds.percentile(50), rounds.percentile(99); median != 4 || p99 != 7 {
		t.Errorf("the median is %d and p99 is %d, want 4 and 7", median, p99)
	}
}

func TestContinuesAfterFailure(t *testing.T) {
	var out strings.Builder
	err := run([]string{"backup", "-program", filepath.Join(t.TempDir(), "missing")}, &out)
	if err == nil || strings.Count(out.String(), "FAILED") != 2 {
		t.Errorf("run = %v, want an error and two failed tables:\n%s", err, &out)
	}
}

func TestFailureOfOneClientFailsTheTable(t *testing.T) {
	errs := []error{nil, errors.New("refused"), nil}
	if got := catch(func() { parallel(len(errs), func(i int) { check(errs[i]) }) }); got != errs[1] {
		t.Errorf("catch = %v, want %v", got, errs[1])
	}
}

func TestRatio(t *testing.T) {
	for _, c := range []struct {
		name          string
		a, b          []float64
		value, stdErr float64
	}{
		{"drift and outliers", []float64{2, 4, 6, 8, 900, 1, 2, 2, 2, 2}, []float64{1, 2, 3, 4, 1, 50, 1, 1, 1, 1}, 2, 0},
		{"noise favours neither", []float64{1, 2}, []float64{2, 1}, 1, math.Ln2},
	} {
		if value, stdErr := ratio(c.a, c.b); !(math.Abs(value-c.value)+math.Abs(stdErr-c.stdErr) < 1e-9) {
			t.Errorf("%s: ratio = %v ± %v, want %v ± %v", c.name, value, stdErr, c.value, c.stdErr)
		}
	}
}

func TestNumber(t *testing.T) {
	for x, want := range map[float64]string{1.071: "1.07", 540.2: "540", 999.7: "1,000", 30_449: "30,400", 1e6: "1,000,000"} {
		if got := number(x); got != want {
			t.Errorf("number(%v) = %s, want %s", x, got, want)
		}
	}
}
