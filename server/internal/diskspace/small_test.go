package diskspace

import (
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/conf"
)

func TestSmallDiskSizes(t *testing.T) {
	for total, want := range map[int64][4]int64{ // MB of reserve, ballast, history and log
		0: {}, 128: {32, 0, 8, 4}, 256: {32, 0, 16, 8}, 320: {40, 32, 20, 10},
		1024: {128, 64, 64, 0}, 4095: {128, 64, 1023, 0}, 4096: {},
	} {
		s := smallDiskOf(total << 20)
		if got := [4]int64{s.reserveBytes >> 20, s.ballastBytes >> 20, s.historyBytes >> 20, int64(s.LogBytes >> 20)}; got != want {
			t.Errorf("a disk of %d MB gets %v, want %v", total, got, want)
		}
	}
}

func TestSmallDiskKeepsChosenHistory(t *testing.T) {
	for flags, want := range map[string]int64{"": 16 << 20, "--history-max-bytes 1gb": 0, "--history-max-bytes 0": 0,
		"--free-space-reserve 32mb": 0, "--free-space-reserve 190mb": 16 << 20} {
		set, _, err := conf.Load(strings.Fields(flags), nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := smallDiskOf(1<<30).HistoryBytesMax(set, 257<<20); got != 0 {
			t.Errorf("%q: the limit is %d on a disk with enough free space", flags, got)
		}
		if got := smallDiskOf(256<<20).HistoryBytesMax(set, 200<<20); got != want {
			t.Errorf("%q: the limit is %d, want %d", flags, got, want)
		}
	}
}
