package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestHalfAnImportIsNoData(t *testing.T) {
	dir := t.TempDir()
	if err := errors.Join(BeginImport(dir), os.Mkdir(filepath.Join(dir, Raft), 0o700)); err != nil || HasData(dir) {
		t.Errorf("an interrupted import counts as data: %v", err)
	}
	if err := EndImport(dir); err != nil || !HasData(dir) {
		t.Errorf("a whole import does not count as data: %v", err)
	}
}

func TestReplacedDirectoryIsNotLocked(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "node")
	first, err := Lock(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	if err := os.Rename(dir, dir+".old"); err != nil {
		t.Fatal(err)
	}
	second, err := Lock(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer second.Close()
	if StillLocked(dir, first) || !StillLocked(dir, second) {
		t.Errorf("held by the old lock: %t, by the new one: %t", StillLocked(dir, first), StillLocked(dir, second))
	}
}

func TestNextFormatIsRefused(t *testing.T) {
	dir := t.TempDir()
	if err := WriteAtomic(filepath.Join(dir, formatName), fmt.Appendln(nil, format+1)); err != nil {
		t.Fatal(err)
	}
	if err := Check(dir); err == nil || !strings.Contains(err.Error(), "newer") {
		t.Error(err)
	}
}
