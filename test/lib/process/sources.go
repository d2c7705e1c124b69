package process

import (
	"io/fs"
	"path/filepath"
	"slices"
)

// noteSources reads all directories that contain source code of the server. The go command reuses a
// cached test result until a file changes that the test consists of or has read. It cannot know
// that the server is built in another process. So without this, a test could pass from the cache
// although the server has changed.
//
// Importing the server would have the same effect, but would link it into every test and tool that
// starts one.
func noteSources() {
	root, err := moduleRoot()
	if err != nil {
		return // not running as a test
	}
	skipped := []string{".git", "bench", "docs", "test"}
	_ = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && filepath.Dir(path) == root && slices.Contains(skipped, entry.Name()) {
			return fs.SkipDir
		}
		return nil
	})
}
