package rdb

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"
)

// TestIndexNames reads two definitions, whose other strings must not be taken for names.
func TestIndexNames(t *testing.T) {
	file := binary.BigEndian.AppendUint64([]byte("REDIS0012\xf7\x81"), moduleID(nameSearch, 24))
	number := func(list ...byte) {
		for _, n := range list {
			file = append(file, byte(moduleUnsigned), n)
		}
	}
	text := func(s string) { file = append(append(append(file, byte(moduleString), byte(len(s)+1)), s...), 0) }
	number(1, 2)
	for _, name := range []string{"books", "authors"} {
		text(name)
		number(51, 1)
		text("title")
		number(0, 8, 0, 1)
		text("HASH")
		number(1)
		text("book:")
		number(0, 1)
		text("language")
		number(0, 0, 0)
	}
	file = append(file, byte(moduleEnd), byte(opEnd), 0, 0, 0, 0, 0, 0, 0, 0)
	var names []string
	err := ReadFile(bytes.NewReader(file), Visitor{Index: func(name []byte) error {
		names = append(names, string(name))
		return nil
	}})
	if err != nil || !slices.Equal(names, []string{"books", "authors"}) {
		t.Errorf("got %q and %v, want books and authors", names, err)
	}
}
