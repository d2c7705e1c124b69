package raftlog

import (
	"os"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/race"
)

func TestMain(m *testing.M) {
	race.RunOnly("During", "Concurrent", "BackgroundSync")
	os.Exit(m.Run())
}
