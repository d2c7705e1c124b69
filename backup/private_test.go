package backup

import (
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyTheOwnerCanReadABackup(t *testing.T) {
	file := filepath.Join(t.TempDir(), "backup")
	if err := (Tool{}).write(text("password hashes"), file, nil); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode()&0o077 != 0 {
		t.Errorf("the backup has the mode %v", info.Mode())
	}
}
