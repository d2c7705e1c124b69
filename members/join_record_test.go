package members

import (
	"io"
	"testing"
)

// Configuration management may write the same addresses in another order each time.
func TestOnlyOtherAddressesAreAnEditOfJoin(t *testing.T) {
	confirmed := unopened(t, io.Discard, "--join", "a:1,b:1,c:1").joinHash()
	for join, wantsEdit := range map[string]bool{"a:1,b:1,c:1": false, "c:1,a:1,b:1": false, "a:1,b:1": true, "a:1,b:1,c:2": true} {
		if isEdit := unopened(t, io.Discard, "--join", join).joinHash() != confirmed; isEdit != wantsEdit {
			t.Errorf("join %s counts as an edit: %t, want %t", join, isEdit, wantsEdit)
		}
	}
}
