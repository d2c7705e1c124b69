package conf

import (
	"bytes"
	"errors"
	"strings"
	"unicode/utf16"
)

// errNotText refuses a file of two-byte characters that ends within one.
var errNotText = errors.New("The file is UTF-16 that ends in the middle of a character; save it as UTF-8")

// errUTF32 refuses a file that would otherwise be taken for UTF-16.
var errUTF32 = errors.New("The file is UTF-32; save it as UTF-8")

// decodeFile returns the text of a file in UTF-8, with a line feed at the end of each line.
func decodeFile(content []byte) (string, error) {
	text, err := asUTF8(content)
	return withLineFeeds(text), err
}

// withLineFeeds replaces each carriage return that ends a line by itself. Otherwise a comment would
// hide the lines that follow it. A carriage return within quotes is part of the value.
func withLineFeeds(text string) string {
	var b strings.Builder
	blank, comment, quote := true, false, byte(0) // of the current line
	for i := 0; i < len(text); i++ {
		c := text[i]
		if c == '\r' && quote == 0 && !strings.HasPrefix(text[i+1:], "\n") {
			c = '\n'
		}
		b.WriteByte(c)
		switch {
		case c == '\n':
			blank = true
			comment = false
			quote = 0
		case comment, c == ' ', c == '\t':
		case blank && c == '#':
			comment = true
		case quote != 0 && c == '\\' && i+1 < len(text) && (text[i+1] == quote || quote == '"' && text[i+1] == '\\'):
			i++
			b.WriteByte(text[i])
		case c == quote && quote != 0:
			quote = 0
		case quote == 0 && (c == '"' || c == '\''):
			blank, quote = false, c
		default:
			blank = false
		}
	}
	return b.String()
}

// asUTF8 returns the text of a file as editors save it: with a byte order mark or without, in UTF-8
// or in UTF-16. Everything else, such as a password in Latin-1, is taken byte for byte.
//
//	EF BB BF 70 6F      "po" in UTF-8 with a mark
//	FF FE 70 00 6F 00   "po" in UTF-16 with a mark, the lower byte first
//	70 00 6F 00         the same without a mark: no directive holds a zero byte
func asUTF8(text []byte) (string, error) {
	if rest, ok := bytes.CutPrefix(text, []byte("\xef\xbb\xbf")); ok {
		return string(rest), nil
	}
	low, high := 0, 1 // which byte of a pair is the lower one
	switch {
	case bytes.HasPrefix(text, []byte("\xff\xfe\x00\x00")), bytes.HasPrefix(text, []byte("\x00\x00\xfe\xff")):
		return "", errUTF32
	case bytes.HasPrefix(text, []byte("\xff\xfe")):
		text = text[2:]
	case bytes.HasPrefix(text, []byte("\xfe\xff")):
		text = text[2:]
		low = 1
		high = 0
	case len(text) >= 2 && text[0] != 0 && text[1] == 0:
	case len(text) >= 2 && text[0] == 0 && text[1] != 0:
		low, high = 1, 0
	default:
		return string(text), nil
	}
	if len(text)%2 != 0 {
		return "", errNotText
	}
	units := make([]uint16, 0, len(text)/2)
	for ; len(text) > 0; text = text[2:] {
		units = append(units, uint16(text[low])|uint16(text[high])<<8)
	}
	return string(utf16.Decode(units)), nil
}
