package server

import (
	"os"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

func TestMain(m *testing.M) {
	process.BeforeRealNode = need.Time // `make suites` runs those tests
	os.Exit(process.Run(m))
}
