package console

import (
	"encoding/base64"
	"encoding/json"
	"unicode/utf8"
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

// Excerpt is the beginning of a text that may be long.
type Excerpt struct {
	Text BinarySafeString `json:"t"`
	Size int64            `json:"size,omitempty"` // of the whole, if that is longer
}

// excerpt truncates a text to limit bytes. It never splits a UTF-8 character.
func excerpt(s string, limit int) *Excerpt {
	if len(s) <= limit {
		return &Excerpt{Text: BinarySafeString(s)}
	}
	return &Excerpt{Text: BinarySafeString(s[:runeEnd(s, limit)]), Size: int64(len(s))}
}

// runeEnd returns the last offset up to limit that does not split a character.
func runeEnd(s string, limit int) int {
	for at := limit; at > limit-utf8.UTFMax && at > 0; at-- {
		if utf8.RuneStart(s[at]) {
			return at
		}
	}
	return limit
}
