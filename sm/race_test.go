package sm

import (
	"os"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/race"
)

func TestMain(m *testing.M) {
	race.RunOnly("During", "Concurrent", "Pause", "Awaited", "LongTransaction", "YieldLock", "WithoutTheLock$", "MonitorAborts")
	os.Exit(m.Run())
}
