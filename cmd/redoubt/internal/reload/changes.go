package reload

import (
	"crypto/sha256"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/conf"
)

// Watch returns a function that reports whether the files of a configuration differ from what the
// server has read or written. load reads them again.
func Watch(running *conf.Set, load func() (*conf.Set, error)) func() (hasChanged bool, err error) {
	atStartup, _ := hashesWithUsers(running) // startup reports the error
	return func() (bool, error) {
		next, err := load()
		if err != nil {
			return false, err
		}
		known := maps.Clone(atStartup)
		maps.Copy(known, running.FileHashes())
		current, err := hashesWithUsers(next)
		// CONFIG REWRITE keeps these lines, and so would hide an edit.
		isSame := func(a, b conf.Rename) bool { return a.From == b.From && a.To == b.To }
		return !maps.Equal(current, known) || !slices.EqualFunc(next.Renames(), running.Renames(), isSame), err
	}
}

// hashesWithUsers adds the aclfile, which package conf does not read.
func hashesWithUsers(set *conf.Set) (map[string][sha256.Size]byte, error) {
	hashes, path := set.FileHashes(), set.String("aclfile")
	if path == "" {
		return hashes, nil
	}
	if !filepath.IsAbs(path) {
		path = filepath.Join(set.String("dir"), path)
	}
	text, err := os.ReadFile(path)
	if hashes[path] = sha256.Sum256(text); err == nil {
		_, err = acl.Rules{}.ReadFile(path, string(text))
	}
	return hashes, err
}
