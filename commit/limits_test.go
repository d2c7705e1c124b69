package commit

import (
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// The numbers are those of docs/cache.md.
func TestHistoryOfACacheFollowsItsSize(t *testing.T) {
	for options, want := range map[string]int64{
		"--maxmemory 60mb": 16 << 20, "--maxmemory 68mb": 17 << 20, "--maxmemory 68mb --max-data-size 400mb": 100 << 20,
	} {
		set, _ := talk.Configure(t, strings.Fields(options)...)
		if got := LimitsOf(set.View()).historyDiskBytesMax(set.View()); got != want {
			t.Errorf("%s retains %d bytes, want %d", options, got, want)
		}
	}
}
