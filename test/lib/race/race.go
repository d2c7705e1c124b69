// Package race tells tests whether they run under the race detector, and chooses those for
// `make race-quick`. That command runs each package whose tests import this one. They should if
// the package or its tests start goroutines, or if it uses unsafe, which the detector checks too.
// `make race` runs all packages, and ignores the choices below.
package race

import (
	"flag"
	"os"
	"strings"
	"testing"
)

func isQuick() bool { return Enabled && os.Getenv("REDOUBT_TEST_QUICK_RACE") != "" }

// SkipSlow leaves a test out of `make race-quick`. It is for tests that compare with Redis, measure
// large data, or repeat one path for each row of a table.
func SkipSlow(t testing.TB) {
	t.Helper()
	if isQuick() {
		t.Skip("it is slow under the race detector: use `make race`")
	}
}

// RunOnly limits `make race-quick` to the tests whose names match one of the patterns. TestMain
// calls it in a package whose other tests are models on one goroutine.
func RunOnly(patterns ...string) {
	if !isQuick() {
		return
	}
	if err := flag.Set("test.run", strings.Join(patterns, "|")); err != nil {
		panic(err)
	}
}
