package cachedisk

import (
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/conf"
)

func TestLogFileBytesMax(t *testing.T) {
	const mb = 1 << 20
	for _, c := range []struct {
		flags           string
		available, want int64
	}{
		{"--maxmemory 1gb", 10_000, 1536},
		{"--maxmemory 1gb", 3512, 1500},
		{"--maxmemory 1gb", 2036, 500},
		{"--maxmemory 1gb", 1512, 0},
		{"--maxmemory 1gb", 570, 0},
		{"--maxmemory 1gb", 0, 0},
		{"--maxmemory 8mb", 10_000, 32},
		{"--maxmemory 1gb --max-data-size 2gb", 10_000, 0},
		{"--maxmemory 1gb --quota-bytes 8gb", 10_000, 0},
	} {
		set, _, err := conf.Load(strings.Fields(c.flags), nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := logFileBytesMax(set.View(), c.available*mb) / mb; got != c.want {
			t.Errorf("%s, %d MB available: %d MB, want %d", c.flags, c.available, got, c.want)
		}
	}
}

func TestTriggerFiresAsSpaceIsUsed(t *testing.T) {
	var tr trigger
	for i, c := range []struct {
		spareMB int64
		want    bool
	}{{200, false}, {199, true}, {199, false}, {160, false}, {140, true}, {900, false}, {199, true}, {20, true}, {5, false}, {4, true}} {
		if got := tr.fires(c.spareMB<<20, 200<<20); got != c.want {
			t.Errorf("step %d, at %d MB: %v", i, c.spareMB, got)
		}
	}
}

func TestSnapshotOf400MBFits(t *testing.T) {
	for _, c := range []struct {
		memberMB         int64
		fitsSender, want bool
	}{{0, true, true}, {0, false, false}, {799, true, false}, {800, true, true}, {900, false, false}, {1100, false, true}} {
		if snapshotFits(2*400<<20, c.fitsSender, c.memberMB<<20, 256<<20) != c.want {
			t.Errorf("%+v does not hold", c)
		}
	}
}

func TestEstimateOfALoadedStateOf400MB(t *testing.T) {
	for _, c := range []struct{ fileMB, logMB, wantMB int64 }{{500, 100, 400}, {100, 0, 100}, {175, 100, 100}, {325, 300, 325}} {
		if got := loadedBytes(400<<20, c.fileMB<<20, c.logMB<<20) >> 20; got != c.wantMB {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestEachMemberHasItsOwnShortage(t *testing.T) {
	var s shortages
	for _, c := range []struct{ node, second, want int64 }{{1, 0, 0}, {1, 15, 15}, {2, 20, 0}, {1, 30, 30}, {2, 36, 0}} {
		if got := s.observe(uint64(c.node), time.Unix(c.second, 0)); got != time.Duration(c.want)*time.Second {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
