// Package release supports the tests that compare this program with earlier releases. It extracts
// their source from the history of the repository, and has the cases that every version must apply
// identically. It starts no goroutines.
package release

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// Release is a published version of the program.
type Release struct {
	Version   string
	Commit    string
	Semantics uint64 // the newest semantics version that it knows
}

// All returns the releases, oldest first.
func All() []Release {
	return []Release{
		{"0.1.0", "c24c2db664e18caacdd1636448442e6a3da74578", 9},
		{"0.2.0", "8c5ba3fe2758ff1dbacd330d34499d90a4d9d0ab", 17},
		{"0.3.0", "ca358b984c3c72bcc4d45abb6503430bf967b97a", 26},
		{"0.4.0", "2235b55067143a6b2546a83f634aeaaf02c01087", 27},
		{"0.5.0", "7b549f08f8eb1bc068ae4042dfaa8f75e748c1df", 28},
		{"0.6.0", "ddf442df0c6c8906608a15f92621c6b55e289821", 29},
		{"0.7.0", "04ff4519f4359a80070abbc1aa1a85a2c6a754c9", 30},
		{"0.8.0", "c99fa14ffe87b340ee940e0d33cb1d96c4cf8680", 31},
		{"0.9.0", "bcc730e10c3f70cda2afaba0858dc324b444b316", 32},
		{"0.10.0", "4b31fdd74c54d2b7ed6d169eb27d55abb9277c3a", 33},
		{"0.11.0", "8204788fc8d2df0ce923a73f726cae2d3312ee5b", 34},
		{"0.12.0", "94693c9f8a88b92fc5eab9b754e75a2606e3d5b2", 35},
		{"0.13.0", "b23906c7f98e8899bc771057cf3a02cf0bdcb456", 36},
		{"0.14.0", "65cba877b1cb05f344ee98c26aabbae757850ef3", 37},
	}
}

// IsFrozen reports whether the release pins modules that can no longer be downloaded. It cannot be
// built, so its golden file stays as it is.
func (r Release) IsFrozen() bool { return r.Semantics <= 27 }

// Last returns the newest release.
func Last() Release { return All()[len(All())-1] }

// FirstWith returns the oldest release that knows a semantics version, which must be released.
func FirstWith(semantics uint64) Release {
	return All()[slices.IndexFunc(All(), func(r Release) bool { return r.Semantics >= semantics })]
}

// Named returns the release with a version number, or the newest one for "last".
func Named(version string) (Release, error) {
	for _, r := range All() {
		if r.Version == version || version == "last" && r == Last() {
			return r, nil
		}
	}
	return Release{}, fmt.Errorf("there is no release %q; the newest is %s", version, Last().Version)
}

// Source returns a folder with the source of the release, in the user's cache. It works from any
// folder of the repository.
func (r Release) Source() (string, error) {
	dir, err := r.cached()
	return filepath.Join(dir, "source"), err
}

// Program returns the path of the release's program, in the user's cache. It is built on first use.
func (r Release) Program() (string, error) {
	dir, err := r.cached()
	return filepath.Join(dir, "redoubt"), err
}

// build writes the source and the program of the release into dir.
func (r Release) build(dir string) error {
	source, program := filepath.Join(dir, "source"), filepath.Join(dir, "redoubt")
	if err := os.Mkdir(source, 0o700); err != nil {
		return err
	}
	out, err := run("", nil, "git", "rev-parse", "--show-toplevel")
	root := strings.TrimSpace(string(out))
	var archive []byte
	if err == nil {
		archive, err = run(root, nil, "git", "archive", r.Commit)
	}
	if err != nil {
		return fmt.Errorf("release %s is built from commit %.7s, which the history of this checkout lacks. "+
			"Use a full clone, or run `git fetch --unshallow`.\n%w", r.Version, r.Commit, err)
	}
	if _, err := run(source, archive, "tar", "-x"); err != nil {
		return err
	}
	if _, err := run(source, nil, "go", "build", "-buildvcs=false", "-o", program, "./cmd/redoubt"); err != nil {
		return fmt.Errorf("release %s does not build: %w", r.Version, err)
	}
	return nil
}

// cached returns the release's folder in the cache, and builds it if it does not exist yet. The
// folder appears only when it is complete.
func (r Release) cached() (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(cache, "redoubt-tests", "releases", r.Commit, "build")
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o700); err != nil {
		return "", err
	}
	partial, err := os.MkdirTemp(filepath.Dir(dir), "partial-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(partial)
	if err := r.build(partial); err != nil {
		return "", err
	}
	_ = os.Rename(partial, dir) // it fails if another process has been quicker
	_, err = os.Stat(dir)
	return dir, err
}

// run runs a program in dir and returns its output. Like the packages, it builds without cgo.
func run(dir string, input []byte, program string, args ...string) ([]byte, error) {
	var stderr bytes.Buffer
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Stdin, cmd.Stderr, cmd.Env = dir, bytes.NewReader(input), &stderr, append(os.Environ(), "CGO_ENABLED=0")
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w\n%s", program, strings.Join(args, " "), err, stderr.Bytes())
	}
	return out, nil
}
