// Package pemfile reads certificates and keys as editors and shells save them. Package pem silently
// skips a block whose first line has anything before the dashes, such as a byte order mark.
package pemfile

import (
	"os"
	"regexp"
	"strings"
)

// joinedBlocks is what remains of a file without a last newline, after another one is appended.
var joinedBlocks = regexp.MustCompile(`-----[ \t]*-----BEGIN`)

// Read returns the content of a file in the form that package pem expects. The file may be a
// concatenation of several, each in UTF-8 or UTF-16, and with any kind of line ending.
func Read(path string) ([]byte, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	// A block is ASCII, so its UTF-16 form differs only by the zero bytes.
	text := strings.ReplaceAll(string(content), "\x00", "")
	text = strings.NewReplacer("\xef\xbb\xbf", "\n", "\xff\xfe", "\n", "\xfe\xff", "\n", "\r", "\n").Replace(text)
	text = joinedBlocks.ReplaceAllString(text, "-----\n-----BEGIN")
	var clean []byte
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" {
			clean = append(append(clean, line...), '\n')
		}
	}
	return clean, nil
}
