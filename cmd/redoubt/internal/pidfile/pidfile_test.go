package pidfile

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// TestOneProcess: the file belongs to the first process until that exits, for whatever reason.
func TestOneProcess(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pid")
	if err := os.WriteFile(path, []byte("123456789\n"), 0o644); err != nil { // of a process that was killed
		t.Fatal(err)
	}
	holds := func(want string) {
		t.Helper()
		if b, err := os.ReadFile(path); string(b) != want {
			t.Errorf("the file holds %q, %v, want %q", b, err, want)
		}
	}
	first, err := Write(path, 1, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	if f, err := Write(path, 2, 0o644); !errors.Is(err, ErrInUse) {
		t.Fatalf("a second Write = %v, %v, want ErrInUse", f, err)
	}
	holds("1\n")
	first.Remove()
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("after Remove: %v, want no file", err)
	}
	second, err := Write(path, 2, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(path); err != nil { // an operator removes it and starts another server
		t.Fatal(err)
	}
	third, err := Write(path, 3, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	second.Remove()
	holds("3\n")
	third.Remove()
}
