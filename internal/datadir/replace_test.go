package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// steppedFile reports each call to step, which may fail it.
type steppedFile struct {
	*os.File
	step func(name string) error
}

func (f steppedFile) Sync() error  { return errors.Join(f.File.Sync(), f.step("sync")) }
func (f steppedFile) Close() error { return errors.Join(f.File.Close(), f.step("close")) }

func TestReplaceKeepsTheOldFileIfAStepFails(t *testing.T) {
	for failing, want := range map[string]string{
		"write": "write close: old", "sync": "write sync close: old", "close": "write sync close: old",
		"check": "write sync close check: old", "": "write sync close check: new",
	} {
		dir := t.TempDir()
		path := filepath.Join(dir, "file")
		temp, err := os.CreateTemp(dir, "temp")
		if err = errors.Join(err, WriteAtomic(path, []byte("old"))); err != nil {
			t.Fatal(err)
		}
		var steps []string
		step := func(name string) error {
			steps = append(steps, name)
			if name == failing {
				return os.ErrInvalid
			}
			return nil
		}
		write := func() error {
			_, err := temp.WriteString("new")
			return errors.Join(err, step("write"))
		}
		err = Replace(path, steppedFile{temp, step}, write, func() error { return step("check") })
		text, _ := os.ReadFile(path)
		entries, _ := os.ReadDir(dir)
		if got := strings.Join(steps, " ") + ": " + string(text); got != want || len(entries) != 1 || (err == nil) != (failing == "") {
			t.Errorf("if %q fails: %q, want %q; the error is %v, and the folder has %v", failing, got, want, err, entries)
		}
	}
}
