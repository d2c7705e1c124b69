package rdb

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

// TestPartsOfNewerFiles: Redis and Valkey give different meanings to the same codes.
func TestPartsOfNewerFiles(t *testing.T) {
	const hash, zeros = "\x04\x01h\x01\x01f\x01v", "\x00\x00\x00\x00\x00\x00\x00\x00"
	for name, c := range map[string]struct{ file, want string }{
		"a deadline of Valkey":      {"VALKEY080\x16\x01h\x01\x01f\x01v\x09" + zeros[1:], "f v 9"},
		"slots that Valkey imports": {"VALKEY080\xf3\x03job\x02\x01\x02\x05\x06" + hash, "f v 0"},
		"notes of modules":          {"REDIS0013\xf3\x01abcd\x05\x01x\x00" + hash, "f v 0"},
		"notes in an older file":    {"REDIS0012\xf3\x00" + hash, ""},
		"IDs that last no time":     {"REDIS0013\x1a\x01s" + zeros + "\x00\x00" + "\x00\x01\x00\x00\x00", ""},
	} {
		got := ""
		err := ReadFile(strings.NewReader(c.file+"\xff"+zeros), Visitor{Key: func(k Key) error {
			for _, f := range k.Value.Hash {
				got += fmt.Sprintf("%s %s %d", f.Name, f.Value, f.Deadline)
			}
			return nil
		}})
		if got != c.want || errors.Is(err, ErrCorrupt) != (c.want == "") {
			t.Errorf("%s: %q, %v; want %q", name, got, err, c.want)
		}
	}
}
