package datadir

import (
	"fmt"
	"os"
	"path/filepath"
)

// Ahead has the ID of a member that has found itself ahead of its leader. The leader's log soon
// grows past the member's log, so a later startup could not find that out again.
const Ahead = "AHEAD"

// MarkAhead makes IsAhead true.
func MarkAhead(dir string, node uint64) error {
	return WriteAtomic(filepath.Join(dir, Ahead), fmt.Appendln(nil, node))
}

// IsAhead reports whether the directory was marked, and still has that node ID.
func IsAhead(dir string, node uint64) bool {
	text, _ := os.ReadFile(filepath.Join(dir, Ahead)) // it seldom exists
	return string(text) == fmt.Sprintln(node)
}
