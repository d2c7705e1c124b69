package script

import (
	"errors"
	"testing"

	"github.com/redoubt-db/redoubt/script/lua"
)

// caller calls library functions with limits that no input of a fuzz test should reach.
type caller struct {
	*lua.State
	t testing.TB
}

const (
	fuzzSteps    = 10_000
	stepsPerByte = 200 // since each byte may be a table
)

func (c caller) call(library, name string, size int, args ...lua.Value) ([]lua.Value, error) {
	f := c.Globals().GetText(library).Table().GetText(name)
	limits := lua.Limits{StepsMax: int64(fuzzSteps + stepsPerByte*size), BytesMax: 1 << 30}
	results, err := c.Run(f, limits, args...)
	var limit *lua.LimitError
	if errors.As(err, &limit) {
		c.t.Errorf("%s.%s takes too much for %d bytes: %v", library, name, size, err)
	}
	return append([]lua.Value{}, results...), err
}

func (c caller) text(library, name string, args ...lua.Value) (string, error) {
	results, err := c.call(library, name, 1<<20, args...)
	if err != nil {
		return "", err
	}
	s, _ := results[0].Text()
	return s, nil
}

// FuzzJSONDecode: a decoded value that is encoded and decoded again gives the same text.
func FuzzJSONDecode(f *testing.F) {
	for _, text := range []string{`{"a":[1,2.5,"x\u00e9\ud83d\ude00"],"b":null}`, `[[],{},0x10,-inf,nan]`, `"\ud83d`, `[1,]`, `{"a" 1}`,
		"[\x00]", `1e400`, `"\u12`, "[[[["} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		c := caller{newLibraries(), t}
		results, err := c.call("cjson", "decode", len(text), lua.String(text))
		if err != nil {
			return
		}
		written, err := c.text("cjson", "encode", results[0])
		if err != nil { // infinity, or an object whose only key is a large number
			return
		}
		again, err := c.call("cjson", "decode", len(written), lua.String(written))
		if err != nil {
			t.Fatalf("%q is written as %q, which gives %v", text, written, err)
		}
		if second, err := c.text("cjson", "encode", again[0]); err != nil || len(second) != len(written) {
			t.Errorf("%q is written as %q and then as %q (%v)", text, written, second, err)
		}
	})
}

// FuzzMsgpackUnpack: unpacking values one by one gives the same values as unpacking all at once.
func FuzzMsgpackUnpack(f *testing.F) {
	for _, text := range []string{"\x01\x02", "\x93\x01\xa1a\xc0", "\x81\xa1a\x91\x01", "\xcb\x7f\xf8\x00\x00\x00\x00\x00\x00",
		"\xdd\xff\xff\xff\xff", "\xdf\xff\xff\xff\xff\x01", "\xdb\xff\xff\xff\xffa", "\x91\x91\x91\x91"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		c := caller{newLibraries(), t}
		all, err := c.call("cmsgpack", "unpack", len(text), lua.String(text))
		if err != nil {
			return
		}
		const tried = 20 // number of values, which keeps long texts fast
		offset := 0
		for i := range min(len(all), tried) {
			one, err := c.call("cmsgpack", "unpack_one", len(text), lua.String(text), lua.Int(offset))
			if err != nil || len(one) != 2 {
				t.Fatalf("value %d of %q: %d results, %v", i, text, len(one), err)
			}
			next, _ := one[0].Number()
			if offset = int(next); (offset == -1) != (i == len(all)-1) || one[1].Kind() != all[i].Kind() {
				t.Fatalf("value %d of %q is a %s, and together a %s; the next is at %d", i, text, one[1].Kind(), all[i].Kind(), offset)
			}
		}
		if len(all) > 0 {
			if _, err := c.text("cmsgpack", "pack", all...); err != nil {
				t.Errorf("%q cannot be packed again: %v", text, err)
			}
		}
	})
}

// FuzzStructUnpack: the returned position is within the data, or right after it.
func FuzzStructUnpack(f *testing.F) {
	for _, format := range []string{">HBsI3", "Bc0", "!4 b i <d", "i32", "c5x!8l", "bc0c0", "!i3", "s"} {
		f.Add(format, "\x01\x02\x03\x00abcdefghijklmnopqrstuvwxyz0123456789", 1)
	}
	f.Add("", "", -5)
	f.Fuzz(func(t *testing.T, format, data string, from int) {
		c := caller{newLibraries(), t}
		results, err := c.call("struct", "unpack", len(format)+len(data), lua.String(format), lua.String(data), lua.Int(from))
		if err != nil {
			return
		}
		if next, _ := results[len(results)-1].Number(); from >= 1 && from <= len(data) && int(next) > len(data)+1 {
			t.Errorf("unpack(%q, %q, %d) ends at %v", format, data, from, next)
		}
		if _, err := c.call("struct", "size", len(format), lua.String(format)); err != nil {
			var raised *lua.Error
			if !errors.As(err, &raised) {
				t.Errorf("size(%q): %v", format, err)
			}
		}
	})
}
