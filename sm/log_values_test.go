package sm

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/keyspace"
)

// Until the upgrade is complete, a member must be able to return to the previous release.
func TestValuesStayInTheLogOnlyAfterTheUpgrade(t *testing.T) {
	r := newRig(t, vfs.NewMem())
	located := 0
	r.m.Close()
	r.m.SetEntryLocator(func(uint64) (string, int64, bool) {
		located++
		return "", 0, false
	})
	r.m.SetLogFileBytesMax(1 << 30)
	if _, err := r.m.Open(r.m.dir); err != nil {
		t.Fatal(err)
	}
	for want, version := range []keyspace.SemanticsVersion{keyspace.SemanticsOfRelease9, keyspace.SemanticsOfRelease10} {
		r.m.semantics.Store(uint64(version))
		if r.do("PUT page " + strings.Repeat("x", 2000)); located != want {
			t.Errorf("version %d: %d entries were located, want %d", version, located, want)
		}
	}
}
