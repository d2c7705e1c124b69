package process

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"github.com/redoubt-db/redoubt/internal/invariants"
)

// Build compiles cmd/redoubt into dir and returns the path of the binary. It works from any
// directory of the module. The binary has assertions if the caller has, so measurements run
// without the tag invariants.
//
// The go command relinks a program unless its output file is up to date, and linking takes longer
// than many tests. So all processes build the same file, one at a time, and dir gets a hard link to
// it, which survives when another version is built.
func Build(dir string) (string, error) {
	root, err := moduleRoot()
	if err != nil {
		return "", err
	}
	binary := filepath.Join(dir, "redoubt")
	lock, err := lockShared(root)
	if err != nil {
		return binary, compile(root, binary)
	}
	defer lock.Close()
	last := filepath.Join(lock.Name(), "redoubt"+buildTags())
	if err := compile(root, last); err != nil {
		return "", err
	}
	if os.Link(last, binary) == nil {
		return binary, nil
	}
	return binary, compile(root, binary) // dir is on another file system
}

// lockShared opens and locks the directory with the last build until the file is closed. The
// directory is outside the module, because the go command does not reuse a cached test result if a
// directory that the test has read has changed.
func lockShared(root string) (*os.File, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(cache, "redoubt-tests", fmt.Sprintf("%x", sha256.Sum256([]byte(root)))[:16])
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	lock, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		lock.Close()
		return nil, err
	}
	return lock, nil
}

func compile(root, binary string) error {
	out, err := exec.Command("go", "build", "-C", root, "-tags", buildTags(), "-o", binary, "./cmd/redoubt").CombinedOutput()
	if err != nil {
		return fmt.Errorf("process: go build: %w\n%s", err, out)
	}
	return nil
}

func buildTags() string {
	if invariants.Enabled {
		return "invariants"
	}
	return ""
}

// moduleRoot returns the folder of the server's module, which is the working directory or above it.
func moduleRoot() (string, error) {
	dir, err := os.Getwd()
	for ; err == nil; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "cmd", "redoubt", "main.go")); err == nil {
			return dir, nil
		}
		if dir == filepath.Dir(dir) {
			return "", errors.New("process: not in a folder of the module")
		}
	}
	return "", err
}
