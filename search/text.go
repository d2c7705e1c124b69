package search

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// This file splits text into words, and compares words and tags with patterns.

// defaultStopwords are left out of texts and queries, unless an index has its own list.
const defaultStopwords = "a an and are as at be but by for if in into is it no not of on or such that the their then there these " +
	"they this to was will with"

func (in *Index) stopwordSet() map[string]bool {
	list := in.Stopwords
	if list == nil {
		list = strings.Fields(defaultStopwords)
	}
	set := make(map[string]bool, len(list))
	for _, word := range list {
		set[word] = true
	}
	return set
}

// wordShapes is a filter that spares most words a lookup in a map. It has a bit for each length,
// for each combination of a first and a last letter.
type wordShapes [256]uint8

func shapeOf(word []byte) (at, bit uint8) {
	return word[0]*17 + word[len(word)-1], 1 << (len(word) % 8)
}

func (s *wordShapes) add(word []byte) {
	if len(word) > 0 {
		at, bit := shapeOf(word)
		s[at] |= bit
	}
}

// mayHave needs a word that is not empty.
func (s *wordShapes) mayHave(word []byte) bool {
	at, bit := shapeOf(word)
	return s[at]&bit != 0
}

// isWordByte reports whether a byte is part of a word without being escaped.
func isWordByte(c byte) bool { return wordBytes[c] }

var wordBytes = func() (table [256]bool) {
	for c := range table {
		table[c] = 'a' <= c|0x20 && c|0x20 <= 'z' || '0' <= c && c <= '9' || c == '_' || c >= utf8.RuneSelf
	}
	return table
}()

// nextWord returns the first word of a text, and the rest. A backslash makes the next byte part of
// the word, and is still in it. The word is empty at the end of the text.
func nextWord(text []byte) (word, rest []byte) {
	start := 0
	for start < len(text) && !isWordByte(text[start]) && text[start] != '\\' {
		start++
	}
	end := start
	for ; end < len(text); end++ {
		if isWordByte(text[end]) {
			continue
		}
		if text[end] != '\\' || end+1 == len(text) {
			break
		}
		end++
	}
	return text[start:end], text[end:]
}

// unescape removes the backslashes that escape other bytes, in place.
func unescape(b []byte) []byte {
	n := bytes.IndexByte(b, '\\')
	if n < 0 {
		return b
	}
	for i := n; i < len(b); i, n = i+1, n+1 {
		if b[i] == '\\' && i+1 < len(b) {
			i++
		}
		b[n] = b[i]
	}
	return b[:n]
}

// appendLower appends text in lower case. Bytes that are not valid UTF-8 stay as they are.
func appendLower(dst, text []byte) []byte {
	const ones = 0x0101010101010101
	for ; len(text) >= 8 && binary.LittleEndian.Uint64(text)&(0x80*ones) == 0; text = text[8:] { // eight bytes of ASCII
		n := binary.LittleEndian.Uint64(text)
		isUpper := (n + (0x80-'A')*ones) &^ (n + (0x7f-'Z')*ones) & (0x80 * ones)
		dst = binary.LittleEndian.AppendUint64(dst, n|isUpper>>2)
	}
	for i := 0; i < len(text); i++ {
		c := text[i]
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		} else if c >= utf8.RuneSelf {
			if r, size := utf8.DecodeRune(text[i:]); size > 1 {
				dst, i = utf8.AppendRune(dst, unicode.ToLower(r)), i+size-1
				continue
			}
		}
		dst = append(dst, c)
	}
	return dst
}

// patternKind says how a pattern is compared with a word or tag.
type patternKind uint8

const (
	whole    patternKind = iota + 1 // word
	prefix                          // word*
	suffix                          // *word
	infix                           // *word*
	wildcard                        // w'w?r*'
	fuzzy                           // %word%
)

// pattern matches words or tags.
type pattern struct {
	kind     patternKind
	text     []byte // for a wildcard, still with its backslashes
	stem     string // for a whole word: words with this stem match too; may be empty
	distance int    // for a fuzzy word: how many characters may be inserted, deleted or replaced
}

// affixPattern returns the pattern of a text that has asterisks before or after it.
func affixPattern(text []byte, before, after bool) pattern {
	switch {
	case before && after:
		return pattern{kind: infix, text: text}
	case before:
		return pattern{kind: suffix, text: text}
	case after:
		return pattern{kind: prefix, text: text}
	}
	return pattern{kind: whole, text: text}
}

// matchPattern reports whether a word or tag matches, without stemming.
func (d *document) matchPattern(p *pattern, word []byte) bool {
	d.spend(1 + len(word)/bytesPerStep)
	switch p.kind {
	case prefix:
		return bytes.HasPrefix(word, p.text)
	case suffix:
		return bytes.HasSuffix(word, p.text)
	case infix:
		return bytes.Contains(word, p.text)
	case wildcard:
		d.spend(len(word) * len(p.text) / 2)
		return matchWildcard(p.text, word)
	case fuzzy:
		if slack := p.distance * utf8.UTFMax; len(word) > len(p.text)+slack || len(word) < len(p.text)-slack {
			return false
		}
		d.spend(len(word) * p.distance * p.distance)
		return withinDistance(p.text, word, p.distance)
	}
	return bytes.Equal(word, p.text)
}

// matchWord is matchPattern for a word of a text field, with stemming.
func (d *document) matchWord(p *pattern, f *Field, word []byte) bool {
	if d.matchPattern(p, word) {
		return true
	}
	if p.stem == "" || len(word) == 0 || d.stems.keepsFirstByte && word[0] != p.stem[0] {
		return false
	}
	d.spend(stepsPerStem)
	return string(word) == p.stem || f.stems(word) && d.stems.stem(word) == p.stem
}

// matchWildcard compares a word with a pattern in which * stands for any characters and ? for one.
func matchWildcard(pattern, word []byte) bool {
	p := 0
	w := 0
	afterStar := -1
	starEnd := 0
	for w < len(word) {
		literal := p
		if p+1 < len(pattern) && pattern[p] == '\\' {
			literal++
		}
		switch {
		case p < len(pattern) && pattern[p] == '*':
			p, afterStar, starEnd = p+1, p+1, w
		case p < len(pattern) && pattern[p] == '?':
			p, w = p+1, w+charBytes(word[w:])
		case p < len(pattern) && pattern[literal] == word[w]:
			p, w = literal+1, w+1
		case afterStar >= 0:
			starEnd += charBytes(word[starEnd:])
			p, w = afterStar, starEnd
		default:
			return false
		}
	}
	return !slices.ContainsFunc(pattern[p:], func(c byte) bool { return c != '*' })
}

// charBytes returns the length of the first character, or 0 if there is none.
func charBytes(b []byte) int {
	_, size := utf8.DecodeRune(b)
	return size
}

// withinDistance reports whether the Levenshtein distance of two words is at most n, which is
// small.
func withinDistance(a, b []byte, n int) bool {
	i, j := charBytes(a), charBytes(b)
	for i > 0 && bytes.Equal(a[:i], b[:j]) {
		a, b = a[i:], b[j:]
		i, j = charBytes(a), charBytes(b)
	}
	if i == 0 || j == 0 {
		return utf8.RuneCount(a)+utf8.RuneCount(b) <= n
	}
	return n > 0 && (withinDistance(a[i:], b[j:], n-1) || withinDistance(a[i:], b, n-1) || withinDistance(a, b[j:], n-1))
}
