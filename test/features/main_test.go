package features

import (
	"flag"
	"os"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/seeding"
)

var (
	seed   = flag.Uint64("seed", seeding.Or(1), "of the random tests")
	binary = flag.String("binary", "", "server to run; built by default")
)

func TestMain(m *testing.M) {
	if flag.Parse(); *binary != "" {
		os.Exit(m.Run())
	}
	os.Exit(process.BuildAndRun(m, binary))
}

func serve(t *testing.T, args ...string) *process.Server {
	t.Helper()
	return process.MustServe(t, process.Command(*binary), args...)
}
