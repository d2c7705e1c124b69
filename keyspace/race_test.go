package keyspace

import (
	"os"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/race"
)

func TestMain(m *testing.M) {
	race.RunOnly("During", "Concurrent", "Pause", "ReleasesLock", "TestFill$")
	os.Exit(m.Run())
}
