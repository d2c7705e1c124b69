package settings

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/datadir"
)

// TestOldRecordsMayHaveRewrittenLines: that must still be known after the first startup has saved
// the record in today's form.
func TestOldRecordsMayHaveRewrittenLines(t *testing.T) {
	for record, want := range map[string]bool{`{"maxmemory":"1"}`: true, `{"maxmemory":"1","node/replicaof":""}`: false} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, datadir.Directives), []byte(record), 0o600); err != nil {
			t.Fatal(err)
		}
		var first, second configHistory
		if err := first.load(dir, conf.Default()); err != nil {
			t.Fatal(err)
		}
		if err := first.save(func(entries givenDirectives) { entries[sourceEntry] = "" }); err != nil {
			t.Fatal(err)
		}
		if err := second.load(dir, conf.Default()); err != nil {
			t.Fatal(err)
		}
		if a, b := first.hasLostRewrite("maxmemory"), second.hasLostRewrite("maxmemory"); a != want || b != want {
			t.Errorf("%s: hasLostRewrite = %v, and then %v; want %v", record, a, b, want)
		}
	}
}
