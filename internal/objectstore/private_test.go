package objectstore

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyTheOwnerCanReadAFolder(t *testing.T) {
	root := t.TempDir()
	if err := (folderStore{root}).Put(t.Context(), "group/base/object", strings.NewReader("password hashes")); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"group", "group/base", "group/base/object"} {
		if info, err := os.Stat(filepath.Join(root, name)); err != nil {
			t.Error(err)
		} else if info.Mode()&0o077 != 0 {
			t.Errorf("%s has the mode %v", name, info.Mode())
		}
	}
}
