package lua

import (
	"errors"
	"strings"
	"testing"
)

// slowMatch is a simple matcher that tries every split. It knows neither captures nor %b and %f.
func slowMatch(items []patternItem, text string) (longest int, ok bool) {
	if len(items) == 0 {
		return 0, true
	}
	it := items[0]
	if it.kind == itemEnd {
		return 0, text == ""
	}
	fits := func(n int) bool {
		for i := range n {
			c := text[i]
			if it.kind == itemByte && c != it.firstOperand || it.kind == itemSet && !it.charSet.has(c) {
				return false
			}
		}
		return true
	}
	try := func(n int) bool {
		if n > len(text) || !fits(n) {
			return false
		}
		rest, found := slowMatch(items[1:], text[n:])
		longest, ok = n+rest, found
		return found
	}
	switch it.repeat {
	case once:
		try(1)
	case optional:
		_ = try(1) || try(0)
	case lazy:
		for n := 0; n <= len(text) && !try(n); n++ {
		}
	default:
		lo := 0
		if it.repeat == atLeastOne {
			lo = 1
		}
		for n := len(text); n >= lo && !try(n); n-- {
		}
	}
	return longest, ok
}

// FuzzPattern: every match ends. If slowMatch knows the pattern, the match ends at the same place.
func FuzzPattern(f *testing.F) {
	for _, c := range [][2]string{
		{"hello world", "o w"}, {"aaab", "a-b"}, {"f(a(b)c)", "%b()"}, {"THE (quick) fox", "%f[%a]%a+"}, {"abcabc", "(abc)%1"},
		{"a]b", "[]]"}, {"x", "[a"}, {"x", "%"},
		{"aaaaaaaaaaaaaaaaaaaaaaaa", ".-.-.-.-.-.-b"}, {"a-b", "[^a-]*$"}, {"ab", "a?b?c?$"}, {"x", "(()"}, {"\x00", "%z"},
	} {
		f.Add(c[0], c[1])
	}
	f.Fuzz(func(t *testing.T, text, pattern string) {
		s := NewState()
		s.AddString()
		find := s.Globals().GetText("string").Table().GetText("find")
		results, err := s.Run(find, Limits{StepsMax: 1_000_000, BytesMax: 1 << 24}, String(text), String("^"+pattern))
		if err != nil {
			var limit *LimitError
			if errors.As(err, &limit) && limit.Resource == Bytes {
				t.Errorf("find(%q, %q): %v", text, pattern, err)
			}
			return
		}
		p := compilePattern(pattern)
		for _, it := range p.items {
			if it.kind > itemSet && it.kind != itemEnd || len(text) > 20 || len(p.items) > 6 {
				return
			}
		}
		end, ok := slowMatch(p.items, text)
		if got, _ := results[0].Number(); ok != (got == 1) {
			t.Fatalf("find(%q, ^%q) = %s, want a match: %v", text, pattern, results[0].Kind(), ok)
		}
		if ok {
			if got, _ := results[1].Number(); int(got) != end {
				t.Errorf("find(%q, ^%q) ends at %v, want %d", text, pattern, got, end)
			}
		}
	})
}

func TestLongPatterns(t *testing.T) {
	s := NewState()
	s.AddString()
	find := s.Globals().GetText("string").Table().GetText("find")
	for _, c := range []struct {
		items int
		want  string
	}{
		{patternItemsMax, ""},
		{patternItemsMax + 1, "pattern too complex"},
	} {
		_, err := s.Run(find, DefaultLimits, String("a"), String(strings.Repeat("a?", c.items)))
		if got := ""; err != nil && err.Error() != c.want || err == nil && got != c.want {
			t.Errorf("%d repeated items: %v, want %q", c.items, err, c.want)
		}
	}
}
