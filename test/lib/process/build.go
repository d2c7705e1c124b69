package process

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"sync/atomic"
	"syscall"

	"github.com/redoubt-db/redoubt/internal/invariants"
)

// InvariantsFlag makes the linker turn on the assertions, as `make test` does.
const InvariantsFlag = "-X=github.com/redoubt-db/redoubt/internal/invariants.linked=true"

// isBuilt is set once this process has brought the shared program up to date.
var isBuilt atomic.Bool

// Build compiles cmd/redoubt into dir and returns the path of the binary. It works from any
// directory of the module. The binary has the assertions that the caller has, so measurements run
// without them.
//
// The go command takes a second to see that a program is up to date, and several to link it. So a
// process asks it once, all processes build the same file, one at a time, and dir gets a hard link
// to that file, which survives when another version is built.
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
	last := filepath.Join(lock.Name(), fmt.Sprintf("redoubt-%t-%s", invariants.Enabled, buildTags()))
	if !isBuilt.Load() {
		if err := compile(root, last); err != nil {
			return "", err
		}
		isBuilt.Store(true)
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
	linker := "-w" // the information for debuggers takes half of the linker's time
	if invariants.Enabled {
		linker += " " + InvariantsFlag
	}
	cmd := exec.Command("go", "build", "-C", root, "-tags", buildTags(), "-ldflags", linker, "-o", binary, "./cmd/redoubt")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0") // like the package, also if the race detector has turned cgo on
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("process: go build: %w\n%s", err, out)
	}
	return nil
}

// buildTags returns those of the caller.
func buildTags() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, setting := range info.Settings {
			if setting.Key == "-tags" {
				return setting.Value
			}
		}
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
