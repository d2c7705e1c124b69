// Package textfile decodes the files that people edit: configuration, users, credentials and PEM.
package textfile

import (
	"errors"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ErrNotText refuses a file whose lines a parser might skip without a word, such as UTF-16 without
// a byte order mark.
var ErrNotText = errors.New("the file contains zero bytes; save all of it as UTF-8")

var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// Decode returns the text of a file without its byte order mark, and with line feeds as line ends.
// UTF-16 becomes UTF-8. All other bytes stay, such as those of a password in Latin-1.
func Decode(content string) (string, error) {
	text, _, err := transform.String(unicode.BOMOverride(transform.Nop), content)
	if err != nil {
		return "", err
	}
	if strings.Contains(strings.TrimRight(text, "\x00"), "\x00") {
		return "", ErrNotText
	}
	return lineEnds.Replace(text), nil
}
