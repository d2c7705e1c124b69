package datadir

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAdviceTakesNoDirectoryThatOthersUse(t *testing.T) {
	for entry, want := range map[string]bool{"": true, "dump.rdb": true, "appendonlydir": true, "postgresql": false, "FORMAT": true} {
		dir := t.TempDir()
		if err := os.MkdirAll(filepath.Join(dir, entry), 0o700); err != nil {
			t.Fatal(err)
		}
		if got := ownerAdvice(dir, fs.ErrPermission); strings.Contains(got, "chown") != want || !strings.Contains(got, "as user") {
			t.Errorf("with %q: %s", entry, got)
		}
	}
}
