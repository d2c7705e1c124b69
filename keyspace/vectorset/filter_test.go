package vectorset

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
)

const movie = ` { "year": 1984, "deep": {"a": ["}", {"year": 1}]}, "rating":7.5, "title": "The \"Caf\u00e9\" \ud83d\ude00", "new": false,
	"tags": ["a", 2, null, [3]], "none": null, "count": " 12", "empty": "", "objects": [{}], "a-b_1": true, "year": 2}`

var filterResults = map[bool][]string{
	true: {
		".year == 1984", ".year>1980&&.rating<=7.5", "(.year - 1980) * 2 == 8", ".year -1 == 1983", "-1 < 0", "1 - -1 == 2",
		"2 + 3 * 4 == 14", "2 ** 3 ** 2 == 512", "8 / 2 / 2 == 2", "-7 % 4 == -3", "1 or 0 and 0", "1 / 0 > 1e308", "1e999 > 1",
		"not .new", "!!.year", "!0 ** 0", "not .year == 0", ".a-b_1", ".tags", "!.empty", ".none == null", ".year != null",
		".count == 12", "'x' == 0", "'10' > '9'", `.title == 'The "Café" 😀'`, `'\"Caf' in .title`, "'' in .empty",
		".year in [1, 1984]", ".year in ['1984']", ".count in [12,]", "'b' in ['a', \"b\"]", "'a' in .tags", "'2' in .tags",
		"null in .tags",
	},
	false: {
		".missing", "1 or .missing", "not .missing", ".deep", ".objects", ".a == 1", ".year == 2", "0", "''", "null", "0 / 0 == 0 / 0",
		".none == 0", "'12' == .count", ".count in ['12']", ".none in [0]", "3 in .tags", "1 in []", "1 in '1'", "(1 or 0) and 0",
	},
}

func TestFilterMatches(t *testing.T) {
	for want, filters := range filterResults {
		for _, text := range filters {
			if f, err := ParseFilter([]byte(text)); err != nil || f.Matches([]byte(movie)) != want || f.Matches(nil) {
				t.Errorf("%s: error %v, or the result is not %v", text, err, want)
			}
		}
	}
}

func TestInvalidAttributesMatchNothing(t *testing.T) {
	f, _ := ParseFilter([]byte(".a or 1"))
	deep := strings.Repeat("[", listDepthMax) + strings.Repeat("]", listDepthMax)
	for _, text := range []string{"a", "[1]", `{"a"`, `{"a":`, `{"a":}`, `{"a":"x`, `{"a":[1`, `{"a":[1,]}`, `{"a":[1 2]}`, `{"a":nan}`,
		`{"a":1x}`, `{a:1}`, `{"b":1 "a":1}`, `{"a":[` + deep + `]}`} {
		if f.Matches([]byte(text)) {
			t.Errorf("%s matches", text)
		}
	}
	if !f.Matches([]byte(`{"a":` + deep + `}`)) {
		t.Errorf("%s does not match", deep)
	}
}

func TestFilterSyntaxErrors(t *testing.T) {
	for text, near := range map[string]string{
		"": "", "1 +": "1 +", "1 2": "1 2", "(1": "(1", "1)": "1)", "true": "true", "year > 1": " > 1", "1e-3": "-3", ".a = 1": " 1",
		"'a": "'a", "[1 2]": "2]", "[.a]": ".a]", "[1": "[1", "1.2.3 + 1": " + 1", "- 1": "- 1", "1 # 2": "# 2", "1\x00": "\x00",
	} {
		var syntax *SyntaxError
		if _, err := ParseFilter([]byte(text)); !errors.As(err, &syntax) || text[syntax.Offset:] != near {
			t.Errorf("%q: %v, want a syntax error near %q", text, err, near)
		}
	}
}

func TestFilterLimits(t *testing.T) {
	for excess, want := range map[int][2]error{-1: {}, 0: {}, 1: {ErrFilterTooLong, ErrFilterTooDeep}} {
		if _, err := ParseFilter([]byte("1" + strings.Repeat(" ", FilterBytesMax-1+excess))); err != want[0] {
			t.Errorf("%d bytes: %v, want %v", FilterBytesMax+excess, err, want[0])
		}
		n := FilterDepthMax + excess
		for _, text := range []string{strings.Repeat("(", n) + "1" + strings.Repeat(")", n), strings.Repeat("!", n) + "1",
			strings.Repeat("1**", n) + "1"} {
			if _, err := ParseFilter([]byte(text)); err != want[1] {
				t.Errorf("%.6s, %d deep: %v, want %v", text, n, err, want[1])
			}
		}
	}
}

// FuzzFilter checks that parentheses around a filter change nothing, and that a selector finds what
// encoding/json finds.
func FuzzFilter(f *testing.F) {
	for _, filters := range filterResults {
		for _, text := range filters {
			f.Add(text, movie)
		}
	}
	f.Add(".a", `{"b":[{"a":1}],"a":"x\n\u00e9\ud83d\ude00"}`)
	f.Fuzz(func(t *testing.T, text, attributes string) {
		checkSelector(t, attributes)
		filter, err := ParseFilter([]byte(text))
		var syntax *SyntaxError
		if errors.As(err, &syntax) && syntax.Offset > len(text) {
			t.Fatalf("%q: %v", text, err)
		} else if err != nil {
			return
		}
		wrapped, err := ParseFilter([]byte("(" + text + ")"))
		if errors.As(err, &syntax) || err == nil && wrapped.Matches([]byte(attributes)) != filter.Matches([]byte(attributes)) {
			t.Fatalf("%q is different in parentheses: %v", text, err)
		}
	})
}

func checkSelector(t *testing.T, attributes string) {
	got, ok := selectAttribute([]byte(attributes), []byte("a"))
	var object map[string]any // the value of a member may have any JSON type
	if json.Unmarshal([]byte(attributes), &object) != nil || strings.Count(attributes, `"a":`) != 1 ||
		strings.Count(attributes, `"a"`) != 1 || strings.Contains(attributes, `\u0061`) || len(attributes) > numberBytesMax {
		return
	}
	switch want := object["a"].(type) {
	case float64:
		if !ok || got.number != want {
			t.Fatalf(".a of %q = %v, want %v", attributes, got.number, want)
		}
	case string:
		if !ok || string([]rune(string(got.text))) != want { // invalid bytes become U+FFFD in both
			t.Fatalf(".a of %q = %q, want %q", attributes, got.text, want)
		}
	}
}
