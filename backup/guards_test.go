package backup

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/internal/datadir"
)

func TestToolsPreserveExistingFiles(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "monday.backup")
	if err := errors.Join(os.WriteFile(file, new(Header).text(formatCompressed), 0o600),
		os.WriteFile(filepath.Join(dir, datadir.Unfinished),
			[]byte("restore\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	refused := func(err error, want string) {
		t.Helper()
		if _, gone := os.Stat(file); gone != nil || err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("%v, want %q; the backup: %v", err, want, gone)
		}
	}
	refused(Tool{}.writeFile(nil, file, func(string) (outputFile, error) { return nil, errors.New("it is written") }), "already exists")
	_, err := Tool{}.Restore(file, dir, 0)
	refused(err, "is not empty")
	_, err = Tool{}.Recover(dir, 0, 0)
	refused(err, "half made by redoubt restore")
}
