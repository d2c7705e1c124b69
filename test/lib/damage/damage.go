// Package damage enumerates what can happen to one file of a directory.
package damage

import (
	"bytes"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

var changedBytes = flag.Int("changed-bytes", 1, "at how many offsets each file is changed, one at a time")

var all = flag.Bool("all-damage", false, "damage the files of every kind of directory, which takes minutes")

// All reports whether the long form of the tests is wanted.
func All() bool { return *all }

// EachFile runs a subtest for each file below intact and each kind of damage: the file is removed,
// emptied, cut in half, and changed in one byte. check gets a copy of the directory, and the name
// of the file in it.
func EachFile(t *testing.T, intact string, check func(t *testing.T, dir, name string)) {
	files := os.DirFS(intact)
	err := fs.WalkDir(files, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := fs.ReadFile(files, name)
		for how, damaged := range variants(content) {
			dir := filepath.Join(t.TempDir(), "copy")
			t.Run(name+" "+how, func(t *testing.T) {
				defer os.RemoveAll(dir)
				err := os.CopyFS(dir, files)
				if path := filepath.Join(dir, name); err == nil && damaged == nil {
					err = os.Remove(path)
				} else if err == nil {
					err = os.WriteFile(path, damaged, 0o600)
				}
				if err != nil {
					t.Fatal(err)
				}
				check(t, dir, name)
			})
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// variants returns the damaged contents by their descriptions. nil is no file. Zeros at the end do
// not count, since they may be preallocated space.
func variants(content []byte) map[string][]byte {
	byName := map[string][]byte{"removed": nil}
	if len(content) == 0 {
		return byName
	}
	used := len(bytes.TrimRight(content, "\x00"))
	byName["emptied"], byName["halved"] = []byte{}, content[:used/2]
	for i := range *changedBytes {
		at, changed := used*(2*i+1)/(2**changedBytes), bytes.Clone(content)
		changed[at] ^= 1
		byName[fmt.Sprint("changed at ", at)] = changed
	}
	return byName
}
