package pemfile

import (
	"bytes"
	"encoding/binary"
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"
)

func inUTF16(order binary.AppendByteOrder, text string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

func indented(s string) string { return "  " + strings.ReplaceAll(s, "\n", " \n\t") }

func TestIndentedFile(t *testing.T) {
	want, path := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: make([]byte, 100)}), filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(path, []byte(indented(string(want))), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := Read(path); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %q, %v", got, err)
	}
}

// TestEveryPairOfSavedForms appends one file to another, as an operator does with a new CA.
func TestEveryPairOfSavedForms(t *testing.T) {
	withCRLF := strings.NewReplacer("\n", "\r\n").Replace
	forms := map[string]func(string) string{
		"clean":            func(s string) string { return s },
		"BOM":              func(s string) string { return "\ufeff" + s },
		"BOM and CRLF":     func(s string) string { return "\ufeff" + withCRLF(s) },
		"CR":               strings.NewReplacer("\n", "\r").Replace,
		"no last newline":  strings.TrimSpace,
		"after a retired":  func(s string) string { return "\n" + indented(s) + "\n" + s },
		"with a comment":   func(s string) string { return "\n# Gründer CA\n" + s },
		"UTF-16LE":         func(s string) string { return inUTF16(binary.LittleEndian, withCRLF(s)) },
		"UTF-16BE":         func(s string) string { return inUTF16(binary.BigEndian, s) },
		"after a dashed":   func(s string) string { return "\n-----" + s + "----- " + s + s },
		"after a disabled": func(s string) string { return "\n#" + strings.ReplaceAll(s, "\n", "\n#") + "\n" + s },
	}
	want := [][]byte{bytes.Repeat([]byte{1}, 100), bytes.Repeat([]byte{0xff, 0xfe}, 48)}
	encode := func(der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	}
	path := filepath.Join(t.TempDir(), "bundle.pem")
	for firstName, first := range forms {
		for secondName, second := range forms {
			if firstName != secondName && strings.Contains(firstName+secondName, "UTF-16") {
				continue // a file has one encoding
			}
			if err := os.WriteFile(path, []byte(first(encode(want[0]))+second(encode(want[1]))), 0o600); err != nil {
				t.Fatal(err)
			}
			text, err := Read(path)
			var got [][]byte
			for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
				got = append(got, block.Bytes)
			}
			if err != nil || !slices.EqualFunc(got, want, bytes.Equal) {
				t.Errorf("%s, then %s: %d blocks, %v", firstName, secondName, len(got), err)
			}
		}
	}
}
