package console

import (
	"encoding/base64"
	"encoding/json"
	"unicode/utf8"
)

// Text is bytes that clients wrote. In JSON it is a string if it is UTF-8, else an object with its base64.
type Text string

type notText struct {
	Base64 string `json:"b64"`
}

// MarshalJSON loses no byte.
func (t Text) MarshalJSON() ([]byte, error) {
	if utf8.ValidString(string(t)) {
		return json.Marshal(string(t))
	}
	return json.Marshal(notText{base64.StdEncoding.EncodeToString([]byte(t))})
}

// UnmarshalJSON takes both forms.
func (t *Text) UnmarshalJSON(b []byte) error {
	if len(b) > 0 && b[0] == '"' {
		return json.Unmarshal(b, (*string)(t))
	}
	var n notText
	if err := json.Unmarshal(b, &n); err != nil {
		return err
	}
	raw, err := base64.StdEncoding.DecodeString(n.Base64)
	*t = Text(raw)
	return err
}

// Piece is the beginning of a text that may be long.
type Piece struct {
	Text Text  `json:"t"`
	Size int64 `json:"size,omitempty"` // of the whole, if that is longer
}

// piece cuts a text to limit bytes. It never cuts within a character of UTF-8.
func piece(s string, limit int) *Piece {
	if len(s) <= limit {
		return &Piece{Text: Text(s)}
	}
	return &Piece{Text: Text(s[:runeEnd(s, limit)]), Size: int64(len(s))}
}

// runeEnd is the last place up to limit at which no character is cut.
func runeEnd(s string, limit int) int {
	for at := limit; at > limit-utf8.UTFMax && at > 0; at-- {
		if utf8.RuneStart(s[at]) {
			return at
		}
	}
	return limit
}
