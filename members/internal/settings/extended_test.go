package settings

import (
	"slices"
	"testing"

	"github.com/redoubt-db/redoubt/conf"
)

func TestExtendedDirectives(t *testing.T) {
	set := conf.Default()
	set.SetAvailableMemory(1000)
	pairs := [][2]string{{"maxmemory", "70%"}, {"maxmemory-policy", "volatile-adaptive"}, {"databases", "4"}}
	logged := encodeDirectives(set.View(), pairs)
	if logged[0] != [2]string{"maxmemory", "700"} || !slices.Contains(logged, [2]string{"maxmemory-policy", "volatile-lru"}) {
		t.Errorf("an older member cannot use %q", logged)
	}
	if got := decodeDirectives(logged); !slices.Equal(got, pairs) {
		t.Errorf("decoded %q, want %q", got, pairs)
	}
	logged[0][1], pairs[0][1] = "900", "900"
	if got := decodeDirectives(logged); !slices.Equal(got, pairs) {
		t.Errorf("after CONFIG SET on an older member: decoded %q, want %q", got, pairs)
	}
}
