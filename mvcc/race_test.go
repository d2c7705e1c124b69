package mvcc

import (
	"os"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/race"
)

func TestMain(m *testing.M) {
	race.RunOnly("During", "Concurrent", "Pinned", "OneRebuild", "OneReader", "Uncached", "WithoutLock$")
	os.Exit(m.Run())
}
