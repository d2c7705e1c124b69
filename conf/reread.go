package conf

import (
	"crypto/sha256"
	"maps"
	"os"
	"strings"
)

// loadInput is what Load was given, and the paths or patterns of the files that it has read.
type loadInput struct {
	defaults, args []string
	stdin          string
	patterns       []string
}

// Reread returns the configuration that a startup would find now. previous is its last result, or
// nil, and is returned as long as no file has changed. The result is nil if the configuration has
// come from a pipe, or not from Load.
func (s *Set) Reread(previous *Set) (*Set, error) {
	if s.input == nil {
		return nil, nil
	}
	for _, path := range s.input.patterns {
		if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
			return nil, nil
		}
	}
	if previous != nil && previous.matchesFiles() {
		return previous, nil
	}
	next, _, err := LoadOver(s.input.defaults, s.input.args, strings.NewReader(s.input.stdin))
	if err != nil {
		return nil, err
	}
	return next, nil
}

// matchesFiles reports whether the files are as Load has read them.
func (s *Set) matchesFiles() bool {
	hashes := map[string][sha256.Size]byte{}
	for _, pattern := range s.input.patterns {
		files, err := readFiles(pattern)
		if err != nil {
			return false
		}
		for _, f := range files {
			hashes[f.path] = sha256.Sum256([]byte(f.text))
		}
	}
	return maps.Equal(hashes, s.FileHashes())
}
