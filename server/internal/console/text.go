package console

import (
	"encoding/base64"
	"encoding/json"
	"unicode/utf8"

	"github.com/redoubt-db/redoubt/internal/client"
)

// BinarySafeString is bytes that clients wrote. In JSON it is a string if it is UTF-8, else an
// object with its base64.
type BinarySafeString string

type binaryText struct {
	Base64 string `json:"b64"`
}

// MarshalJSON loses no byte.
func (s BinarySafeString) MarshalJSON() ([]byte, error) {
	if utf8.ValidString(string(s)) {
		return json.Marshal(string(s))
	}
	return json.Marshal(binaryText{base64.StdEncoding.EncodeToString([]byte(s))})
}

// UnmarshalJSON takes both forms.
func (s *BinarySafeString) UnmarshalJSON(b []byte) error {
	if len(b) > 0 && b[0] == '"' {
		return json.Unmarshal(b, (*string)(s))
	}
	var n binaryText
	if err := json.Unmarshal(b, &n); err != nil {
		return err
	}
	raw, err := base64.StdEncoding.DecodeString(n.Base64)
	*s = BinarySafeString(raw)
	return err
}

// Excerpt is a text, or a part of it.
type Excerpt struct {
	Text BinarySafeString `json:"t"`
	From int64            `json:"from,omitempty"` // the offset of Text in the whole
	Size int64            `json:"size,omitempty"` // of the whole, if that is longer
}

// excerpt truncates a text to limit bytes. It never splits a UTF-8 character.
func excerpt(s string, limit int) *Excerpt { return excerptFrom(s, 0, limit) }

// excerptFrom returns about limit bytes from an offset on. The excerpts from 0, limit, 2*limit and
// so on are the whole text.
func excerptFrom(s string, offset, limit int) *Excerpt {
	start, end := runeEnd(s, offset), runeEnd(s, offset+limit)
	if end-start == len(s) {
		return &Excerpt{Text: BinarySafeString(s)}
	}
	return &Excerpt{Text: BinarySafeString(s[start:end]), From: int64(start), Size: int64(len(s))}
}

// contextBytes is how much is shown before a difference.
const contextBytes = 24

// differenceOffset returns from where excerpts of limit bytes show how two texts differ.
func differenceOffset(a, b string, limit int) int {
	common := commonPrefixLen(a, b)
	if a == b || common+contextBytes <= limit || max(len(a), len(b)) <= limit {
		return 0
	}
	return common - contextBytes
}

func commonPrefixLen(a, b string) (n int) {
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}

// Limits of the fields and values that are shown of a stream entry.
const (
	entryTextsMax = 16
	entryBytesMax = 400
)

// entryExcerpts returns the first fields and values of a stream entry, and how many fields are left
// out.
func entryExcerpts(texts []string) (shown []*Excerpt, more int) {
	for bytes := 0; len(texts) >= 2 && len(shown) < entryTextsMax && bytes < entryBytesMax; texts = texts[2:] {
		field, value := excerpt(texts[0], entryBytesMax/8), excerpt(texts[1], entryBytesMax/4)
		shown = append(shown, field, value)
		bytes += len(field.Text) + len(value.Text)
	}
	return shown, len(texts) / 2
}

func textsOf(list []client.Reply) []string {
	texts := make([]string, len(list))
	for i := range list {
		texts[i] = list[i].Text
	}
	return texts
}

// runeEnd returns the last offset up to limit that does not split a character.
func runeEnd(s string, limit int) int {
	if limit >= len(s) {
		return len(s)
	}
	for at := limit; at > limit-utf8.UTFMax && at >= 0; at-- {
		if utf8.RuneStart(s[at]) {
			return at
		}
	}
	return limit
}
