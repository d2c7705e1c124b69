package conf

import (
	"crypto/sha256"
	"maps"
	"sync"
)

// fileHashes remembers the text of the files that a Set has read or written.
type fileHashes struct {
	mu     sync.Mutex
	byPath map[string][sha256.Size]byte
}

func (h *fileHashes) record(path, text string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.byPath == nil {
		h.byPath = map[string][sha256.Size]byte{}
	}
	h.byPath[path] = sha256.Sum256([]byte(text))
}

// FileHashes returns the SHA-256 of each file's text, by its path: as Load has read it, or as
// Rewrite or WriteUsers has written it since. The map is the caller's.
func (s *Set) FileHashes() map[string][sha256.Size]byte {
	s.files.mu.Lock()
	defer s.files.mu.Unlock()
	return maps.Collect(maps.All(s.files.byPath))
}
