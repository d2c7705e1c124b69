package jsondoc

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"unicode/utf8"
)

const hexDigits = "0123456789abcdef"

func needsEscape(c byte) bool { return c < ' ' || c == '"' || c == '\\' }

// plainLength returns the number of bytes before the first one that needs an escape. It tests eight
// bytes at once: subtracting n from each sets the high bit of the first that is less than n.
func plainLength(b []byte) (n int) {
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	for ; n+8 <= len(b); n += 8 {
		x := binary.LittleEndian.Uint64(b[n:])
		if found := ((x - ' '*ones) | ((x ^ '"'*ones) - ones) | ((x ^ '\\'*ones) - ones)) &^ x & highBits; found != 0 {
			return n + bits.TrailingZeros64(found)/8
		}
	}
	for n < len(b) && !needsEscape(b[n]) {
		n++
	}
	return n
}

// appendRune appends a character as it is written in a canonical string.
func appendRune(dst []byte, r rune) []byte {
	if r >= utf8.RuneSelf || !needsEscape(byte(r)) {
		return utf8.AppendRune(dst, r)
	}
	if i := bytes.IndexByte([]byte("\"\\\b\f\n\r\t"), byte(r)); i >= 0 {
		return append(dst, '\\', `"\bfnrt`[i])
	}
	return append(dst, '\\', 'u', '0', '0', hexDigits[r>>4], hexDigits[r&15])
}

// AppendQuoted appends a text as a String. The text must be UTF-8.
func AppendQuoted(dst, text []byte) []byte {
	dst = append(dst, '"')
	for _, c := range text {
		if needsEscape(c) {
			dst = appendRune(dst, rune(c))
		} else {
			dst = append(dst, c)
		}
	}
	return append(dst, '"')
}

// Unquote returns the text of a String. It aliases v unless the string has escapes.
func Unquote(v []byte) []byte {
	v = v[1 : len(v)-1 : len(v)-1]
	var text []byte
	for {
		i := bytes.IndexByte(v, '\\')
		if i < 0 && text == nil {
			return v
		}
		if i < 0 {
			return append(text, v...)
		}
		r, n, _ := readEscape(v[i:])
		text, v = utf8.AppendRune(append(text, v[:i]...), r), v[i+n:]
	}
}
