package textfile

import (
	"strings"
	"testing"
)

func TestDecode(t *testing.T) {
	long := strings.Repeat("gr\xfc\xdf ", 1000)
	for content, want := range map[string]string{
		"":                                "",
		"a":                               "a",
		"a\r\nb\rc\n":                     "a\nb\nc\n",
		"a\n\x00":                         "a\n\x00",
		long:                              long,
		"\xef\xbb\xbf" + long:             long,
		"\xff\xfe\xfc\x00\r\x00\n\x00":    "\u00fc\n",
		"\xfe\xff\x00\xfc\x00\r\x00\n":    "\u00fc\n",
		"\xff\xfe\x3d\xd8\x11\xdd\r\x00a": "\U0001f511\n\ufffd",
	} {
		if got, err := Decode(content); got != want || err != nil {
			t.Errorf("Decode(%.20q) = %.20q, %v, want %.20q", content, got, err, want)
		}
	}
	for _, content := range []string{"#\x00\n\x00a\x00", "\x00#\x00\n", "\xff\xfe\x00\x00#\x00\x00\x00", "a\n\xff\xfeb\x00\n\x00"} {
		if got, err := Decode(content); err != ErrNotText {
			t.Errorf("Decode(%q) = %q, %v", content, got, err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add("\xff\xfea\x00\r\x00")
	f.Add("gr\xfc\xdf\n")
	f.Fuzz(func(t *testing.T, content string) {
		if text, _ := Decode(content); strings.Contains(text, "\r") {
			t.Errorf("Decode(%q) = %q", content, text)
		}
		plain := "#" + strings.NewReplacer("\r", "", "\x00", "").Replace(content)
		if text, err := Decode(plain); text != plain || err != nil {
			t.Errorf("Decode(%q) = %q, %v", plain, text, err)
		}
	})
}
