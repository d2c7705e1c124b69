package clients

import (
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/internal/slot"
)

func TestForwardedIdentityIsChecked(t *testing.T) {
	t.Parallel()
	s := &Session{svc: startNode(t).Service}
	for caller, want := range map[string]string{
		`{"shard":2,"proto":2}`:               "cannot act",
		`{"shard":1,"proto":4}`:               "cannot act",
		`{"shard":1,"proto":2,"db":16}`:       "cannot act",
		`{"shard":1,"proto":2,"user":"YQ=="}`: "does not know the user",
		`{"shard":1,"proto":2,"group":` + string(slot.Encode(slot.GroupIdentity{Group: 9, Generation: 1})) + `}`: "has replaced this one",
	} {
		if got := string(s.actFor(&slot.Table{Self: 1}, []byte(caller)).Text()); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %q", caller, got, want)
		}
	}
}
