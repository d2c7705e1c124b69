// Package pemfile reads certificates and keys as editors and shells save them. Package pem silently
// skips a block whose first line has anything before the dashes, such as a byte order mark.
package pemfile

import (
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/redoubt-db/redoubt/internal/textfile"
)

const blockStart = "-----BEGIN"

// joinedBlocks is what remains of a file without a last newline, after another one is appended.
var joinedBlocks = regexp.MustCompile(`(-----END [^-\n]+-----)[ \t]*-----BEGIN`)

// Read returns the content of a file in the form that package pem expects. The file may be a
// concatenation of several that have the same encoding.
//
// An indented block counts only if all are indented. Otherwise it may be a retired certificate,
// which Redis skips too.
func Read(path string) ([]byte, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	text, err := textfile.Decode(string(content))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	text = strings.ReplaceAll(text, "\ufeff", "\n") // the marks of appended files
	text = joinedBlocks.ReplaceAllString(text, "$1\n-----BEGIN")
	hasPlainBlock := strings.Contains("\n"+text, "\n"+blockStart)
	var clean []byte
	for line := range strings.Lines(text) {
		trimmed := strings.TrimSpace(line)
		if hasPlainBlock && strings.HasPrefix(trimmed, blockStart) && !strings.HasPrefix(line, blockStart) {
			continue
		}
		if trimmed != "" {
			clean = append(append(clean, trimmed...), '\n')
		}
	}
	return clean, nil
}
