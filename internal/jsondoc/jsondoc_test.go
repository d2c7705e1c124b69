package jsondoc

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"reflect"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"unicode/utf8"
)

func nested(depth int) string { return strings.Repeat("[", depth) + strings.Repeat("]", depth) }

var parseCases = [][2]string{
	{" {\r\n\t\"b\" : [ 1 , true, null ] , \"a\" : { } } ", `{"b":[1,true,null],"a":{}}`},
	{`{"a":1,"b":2,"\u0061":{"c":1,"c":2}}`, `{"a":{"c":2},"b":2}`},
	{`"\u00e9\/\ud83d\ude00\u000A\u001F\\\"` + "\x7f\"", "\"é/😀\\n\\u001f\\\\\\\"\x7f\""},
	{`[0,-0,1.0,1.50,1e3,1E-7,0.00001,0.000001,1e15,1e16,123456789012345678.0]`,
		`[0,-0.0,1.0,1.5,1000.0,1e-7,0.00001,1e-6,1000000000000000.0,1e16,1.2345678901234568e17]`},
	{`[18446744073709551615,18446744073709551616,-9223372036854775808,-9223372036854775809,1e-400]`,
		`[18446744073709551615,1.8446744073709552e19,-9223372036854775808,-9.223372036854776e18,0.0]`},
	{nested(DepthMax), nested(DepthMax)},
	{nested(DepthMax + 1), "recursion limit exceeded at line 1 column 129"},
	{``, "EOF while parsing a value at line 1 column 0"},
	{`{`, "EOF while parsing an object at line 1 column 1"},
	{`hello`, "expected value at line 1 column 1"},
	{`nul!`, "expected ident at line 1 column 4"},
	{"{\n a:1}", "key must be a string at line 2 column 2"},
	{`[1,]`, "trailing comma at line 1 column 4"},
	{`[1 2]`, "expected `,` or `]` at line 1 column 4"},
	{`1 2`, "trailing characters at line 1 column 3"},
	{`01`, "invalid number at line 1 column 2"},
	{`1e400`, "number out of range at line 1 column 5"},
	{`"\ud83d"`, "unexpected end of hex escape at line 1 column 8"},
	{`"\x"`, "invalid escape at line 1 column 3"},
	{"\xef\xbb\xbf{}", "unexpected byte order mark at line 1 column 1"},
	{"\"\xff\"", ErrNotUTF8.Error()},
}

func TestParse(t *testing.T) {
	for _, c := range parseCases {
		got, err := Parse(new(Work), []byte(c[0]))
		if err != nil {
			got = []byte(err.Error())
		}
		if string(got) != c[1] {
			t.Errorf("Parse(%q) = %s, want %s", c[0], got, c[1])
		}
	}
}

// FuzzParse compares with encoding/json, which also accepts lone surrogates, deeper nesting and
// huge numbers.
func FuzzParse(f *testing.F) {
	for _, c := range parseCases {
		f.Add([]byte(c[0]))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var want, got any
		wantErr := json.Unmarshal(text, &want)
		doc, err := Parse(new(Work), text)
		if err != nil {
			reason := err.Error()
			if wantErr == nil && utf8.Valid(text) && !strings.Contains(reason, "hex escape") && !strings.Contains(reason, "recursion") {
				t.Fatalf("%q is refused: %v", text, err)
			}
			return
		}
		if wantErr != nil || json.Unmarshal(doc, &got) != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%q became %s; encoding/json says %v", text, doc, wantErr)
		}
		wantCanonical(t, doc)
		format := Format{Indent: []byte("\t"), Newline: []byte("\n"), Space: []byte(" ")}
		var indented bytes.Buffer
		if got, _ := format.Apply(new(Work), doc); json.Indent(&indented, doc, "", "\t") != nil || !bytes.Equal(got, indented.Bytes()) {
			t.Fatalf("%s is formatted as %s", doc, got)
		}
		if f := Float(doc); KindOf(doc) == Number && !bytes.Equal(doc, AppendFloat(nil, f)) {
			t.Fatalf("%q became %s instead of %s", text, doc, AppendFloat(nil, f))
		}
	})
}

func wantCanonical(t *testing.T, doc []byte) {
	t.Helper()
	if again, err := Parse(new(Work), doc); !bytes.Equal(again, doc) {
		t.Fatalf("%s is not canonical: %s, %v", doc, again, err)
	}
}

const shop = `{"name":"a\"b","a.b":1,"n":null,"limit":10,"items":[{"id":1,"price":5,"tags":["x"]},{"id":2,"price":12.5,"tags":[]},` +
	`{"id":3,"price":10.0,"title":"Zed 42","ok":true}],"sub":{"id":4}}`

var pathCases = [][2]string{
	{`$.name`, `"a\"b"`},
	{`sub.id`, `4`},
	{`.items[1].id`, `2`},
	{`["a.b"]`, `1`},
	{`$['limit', "n", 'none']`, `10 null`},
	{`$..id`, `1 2 3 4`},
	{`$.sub.*`, `4`},
	{`$.items[-1,0,7,-9].id`, `3 1 1`},
	{`$.items[1:].id`, `2 3`},
	{`$.items[:-1].id`, `1 2`},
	{`$.items[::2].id`, `1 3`},
	{`$.items[2:1]`, ``},
	{`$.items[*].tags[*]`, `"x"`},
	{`$.name.x`, ``},
	{`$.items[?(@.price<10)].id`, `1`},
	{`$.items[?(@.price == $.limit)].id`, `3`},
	{`$.items[?@.ok != true].id`, `1 2`},
	{`$.items[?(@.title)].id`, `3`},
	{`$.items[?(@.id==1||@.id>=2&&@.ok==true)].id`, `1 3`},
	{`$.items[?((@.id==1||@.id>=2)&&@.ok)].id`, `3`},
	{`$.items[?(@.title =~ "(?i)^zed \d+$")].id`, `3`},
	{`$.items[?(@.title =~ "(")].id`, ``},
	{`$.items[?(@.tags[?(@>'w')])].id`, `1`},
	{`$.items[?(@.tags == $.items[1].tags)].id`, `2`},
	{`$[?(@ == null)]`, `null`},
	{`$[?(@[*].id > 2)][0].id`, `1`},
	{`$[?(@[*].id > 3)]`, ``},
	{`$[?(@[*].price)][0].id`, `1`},
	{`$.items[?(@.* == $.items[1:].price)].id`, `2 3`},
	{`$.items[?(@.tags[*] != "x")].id`, `2 3`},
	{`$.items[?(@.* =~ "^Z")].id`, `3`},
	{`$.items[?(@.title =~ "(a{1000}b{1000}c{1000}d{1000}e{1000}f{1000}g{1000}h{1000}i{1000}j{1000}k{1000})")]`, ErrPattern.Error()},
	{`$.a b`, `Error occurred on position 4, "$.a  ---->>>> b", expected . or [.`},
	{`$.a[`, `Error occurred on position 4, "$.a[ <<<<----", expected an index, a slice, a quoted name, * or a filter.`},
	{`$[::0]`, `Error occurred on position 5, "$[::0 ---->>>> ]", expected a positive step.`},
}

func selected(w *Work, text, doc string) (string, error) {
	path, err := ParsePath([]byte(text))
	if err != nil {
		return "", err
	}
	matches, err := path.Select(w, nil, []byte(doc))
	var list []string
	for _, m := range matches {
		list = append(list, string(m.In([]byte(doc))))
	}
	return strings.Join(list, " "), err
}

func TestSelect(t *testing.T) {
	for _, c := range pathCases {
		got, err := selected(new(Work), c[0], shop)
		if err != nil {
			got = err.Error()
		}
		if got != c[1] {
			t.Errorf("%s selects %s, want %s", c[0], got, c[1])
		}
	}
}

func TestPathLimits(t *testing.T) {
	for name, path := range map[string]func(n int) string{
		"bytes": func(n int) string { return "$." + strings.Repeat("a", PathBytesMax-2+n) },
		"steps": func(n int) string { return "$" + strings.Repeat(".a", pathStepsMax+n) },
		"filters": func(n int) string {
			return "$" + strings.Repeat("[?@", filterDepthMax+n) + strings.Repeat("]", filterDepthMax+n)
		},
	} {
		for n := -1; n <= 1; n++ {
			if _, err := ParsePath([]byte(path(n))); (err != nil) != (n > 0) {
				t.Errorf("%s at the limit %+d: %.100v", name, n, err)
			}
		}
	}
}

func TestFiltersOfRelease4NeedOneValue(t *testing.T) {
	for path, want := range map[string]string{`$[?(@[*].id > 2)]`: ``, `$[?(@[*].price)]`: ``, `$.items[?(@.* != 1)].id`: `1 2 3`} {
		if got, err := selected(&Work{AsRelease4: true}, path, shop); got != want || err != nil {
			t.Errorf("%s selects %s, %v; want %s", path, got, err, want)
		}
	}
}

func TestParsedBytesIsUpperBound(t *testing.T) {
	heap := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	for _, piece := range []string{
		"||@", "||1==1", "&&@.a.b", "||@..*", "||@[0]", "||@[:]", "||@[?@]", "||@['','']", "||(@&&@)", "||@.\x01\x01",
	} {
		text := []byte("$[?@" + strings.Repeat(piece, (PathBytesMax-5)/len(piece)) + "]")
		before := heap()
		path, err := ParsePath(text)
		if used := heap() - before; err != nil || used > ParsedBytes(text) {
			t.Errorf("a path of %q takes %d bytes, and not at most %d: %v", piece, used, ParsedBytes(text), err)
		}
		runtime.KeepAlive(path)
	}
}

// FuzzPattern compares with package regexp.
func FuzzPattern(f *testing.F) {
	for _, expression := range []string{
		``, `^$`, `(?i)^É+k`, `\bb\B`, `(?m)^b.*$`, `a.b`, `(?s)a.b`, `(a*)*c|[^a]{2,3}$`, `[^\x00-\x{10ffff}]`, `(|a)+?\z`, `^b|c`,
	} {
		for _, text := range []string{"", "ééK", "a\nbb", "aaac"} {
			f.Add(expression, text)
		}
	}
	f.Fuzz(func(t *testing.T, expression, text string) {
		re, err := regexp.Compile(expression)
		if err != nil || !utf8.ValidString(text) {
			return
		}
		s := selector{w: limited()}
		for _, text := range []string{text, text + "a", text} {
			got := s.matches(AppendQuoted(nil, []byte(expression)), AppendQuoted(nil, []byte(text)))
			if s.w.Err() == nil && got != re.MatchString(text) {
				t.Fatalf("%q on %q gives %v", expression, text, got)
			}
		}
	})
}

// TestLongMatchIsStopped would take minutes if a regular expression ran to its end.
func TestLongMatchIsStopped(t *testing.T) {
	const path = `$[?(@ =~ "(x*){999}y")]`
	doc := `"` + strings.Repeat("x", 10<<20) + `"`
	if _, err := selected(limited(), path, doc); err != errLimited {
		t.Errorf("got %v", err)
	}
	defer func() {
		if reason := recover(); reason != errLimited {
			t.Errorf("as in release 0.4.0, got %v", reason)
		}
	}()
	selected(&Work{AsRelease4: true, Announce: func(int) { panic(errLimited) }}, path, doc)
}

// TestManyMatchesAreAnnounced: their edits are allocated at once, after Select has counted them.
func TestManyMatchesAreAnnounced(t *testing.T) {
	const count = 4 * matchesPerAnnouncement
	announced := 0
	_, err := selected(&Work{Announce: func(bytes int) { announced = bytes }}, "$[*]", "["+strings.Repeat("1,", count)+"1]")
	if want := count * int(reflect.TypeFor[edit]().Size()); err != nil || announced < want {
		t.Errorf("%d bytes were announced, want at least %d: %v", announced, want, err)
	}
}

// limited returns a Work that stops after about a hundred milliseconds or 64 MB.
func limited() *Work {
	steps, size := 20_000_000, 64<<20
	return &Work{Check: func(moreSteps, moreBytes int) error {
		if steps, size = steps-moreSteps, size-moreBytes; steps < 0 || size < 0 {
			return errLimited
		}
		return nil
	}}
}

var errLimited = errors.New("limit reached")

func TestWorkStopsExponentialPaths(t *testing.T) {
	for _, path := range []string{"$" + strings.Repeat("..*", 20), "$" + strings.Repeat("[0,0]", 100) + ".none",
		"$" + strings.Repeat("..[?$", 20) + strings.Repeat("]", 20)} {
		if _, err := selected(limited(), path, nested(DepthMax)); err != errLimited {
			t.Errorf("%s: %v", path, err)
		}
	}
}

// FuzzPath checks that every match is a value, and that changing the matches leaves a document.
func FuzzPath(f *testing.F) {
	for _, c := range pathCases {
		f.Add(c[0], shop)
	}
	f.Fuzz(func(t *testing.T, text, source string) {
		path, pathErr := ParsePath([]byte(text))
		doc, err := Parse(new(Work), []byte(source))
		if pathErr != nil || err != nil {
			return
		}
		matches, err := path.Select(limited(), nil, doc)
		if err != nil {
			return
		}
		remove, merge := Editor{Doc: doc, Work: limited()}, Editor{Doc: doc, Work: limited()}
		for _, m := range matches {
			if wantCanonical(t, m.In(doc)); m.Depth > 0 {
				remove.Remove(m)
			}
		}
		merge.Merge(matches, []byte(`{"id":null,"sub":{"x":[1]}}`))
		for _, e := range []*Editor{&remove, &merge} {
			if result, _, err := e.Result(1 << 20); err == nil {
				wantCanonical(t, result)
			}
		}
	})
}

// TestMerge has the examples of RFC 7396.
func TestMerge(t *testing.T) {
	for _, c := range [][3]string{
		{`{"a":"b"}`, `{"a":"c"}`, `{"a":"c"}`},
		{`{"a":"b"}`, `{"b":"c"}`, `{"a":"b","b":"c"}`},
		{`{"a":"b","b":"c"}`, `{"a":null}`, `{"b":"c"}`},
		{`{"a":{"b":"c"}}`, `{"a":{"b":"d","c":null}}`, `{"a":{"b":"d"}}`},
		{`{"a":[{"b":"c"}]}`, `{"a":[1]}`, `{"a":[1]}`},
		{`{"a":"foo"}`, `null`, `null`},
		{`{"e":null}`, `{"a":1}`, `{"e":null,"a":1}`},
		{`[1,2]`, `{"a":"b","c":null}`, `{"a":"b"}`},
		{`{}`, `{"a":{"bb":{"ccc":null}}}`, `{"a":{"bb":{}}}`},
	} {
		e := Editor{Doc: []byte(c[0]), Work: new(Work)}
		e.Merge([]Match{{To: len(c[0])}}, []byte(c[1]))
		if got, _, err := e.Result(100); string(got) != c[2] {
			t.Errorf("%s with %s = %s, %v, want %s", c[0], c[1], got, err, c[2])
		}
	}
}

func TestResultLimits(t *testing.T) {
	for n := -1; n <= 1; n++ {
		e := Editor{Doc: []byte("[0]"), Work: new(Work)}
		e.Replace(e.Item(Match{To: 3}, 0), []byte(nested(DepthMax-1+n)), DepthMax-1+n)
		if _, _, err := e.Result(1000); (err == ErrDepth) != (n > 0) {
			t.Errorf("depth at the limit %+d: %v", n, err)
		}
		e = Editor{Doc: []byte("[0]"), Work: new(Work)}
		e.Append(Match{To: 3}, []byte("1"), 0)
		if _, _, err := e.Result(len("[0,1]") - n); (err == ErrTooLong) != (n > 0) {
			t.Errorf("length at the limit %+d: %v", n, err)
		}
	}
}

func TestIntegerArithmetic(t *testing.T) {
	values := []int64{math.MinInt64, -1 << 32, -3037000500, -2, -1, 0, 1, 2, 62, 63, 64, 65, 3037000499, 1 << 31, math.MaxInt64}
	for _, x := range values {
		for _, y := range values {
			a, b := big.NewInt(x), big.NewInt(y)
			results := map[Operator]*big.Int{Add: new(big.Int).Add(a, b), Multiply: new(big.Int).Mul(a, b)}
			if y >= 0 && (y < 100 || a.CmpAbs(big.NewInt(1)) <= 0) {
				results[Power] = new(big.Int).Exp(a, b, nil)
			}
			for op, want := range results {
				if got, ok := op.ofInts(x, y); ok != want.IsInt64() || ok && got != want.Int64() {
					t.Errorf("operator %d of %d and %d = %d, %t, want %d", op, x, y, got, ok, want)
				}
			}
		}
	}
}

func TestPlainLength(t *testing.T) {
	for pair := range 1 << 16 {
		for _, at := range []int{0, 7, 15} {
			b := []byte("abcdefghijklmnopq")
			b[at], b[at+1] = byte(pair), byte(pair>>8)
			want := 0
			for want < len(b) && !needsEscape(b[want]) {
				want++
			}
			if got := plainLength(b); got != want {
				t.Fatalf("plainLength(%q) = %d, want %d", b, got, want)
			}
		}
	}
}

func TestPatternLengthIsLimited(t *testing.T) {
	for n, want := range map[int]error{-1: nil, 0: nil, 1: ErrPattern} {
		doc := `[{"s":"","p":"` + strings.Repeat("a", patternBytesMax-len(`""`)+n) + `"}]`
		if _, err := selected(new(Work), "$[?(@.s=~@.p)]", doc); err != want {
			t.Errorf("at the limit %+d: %v, want %v", n, err, want)
		}
	}
}

// Scripts are charged for the copy.
func TestOnlyObjectWithDuplicatesIsCopied(t *testing.T) {
	const size = 1 << 16
	charged := func(lastName string) (total int) {
		text := "{"
		for i := range pairwiseMax {
			text += fmt.Sprintf(`"%d":0,`, i)
		}
		w := &Work{Check: func(_, n int) error {
			total += n
			return nil
		}}
		if _, err := Parse(w, fmt.Appendf(nil, `%s%q:"%*s"}`, text, lastName, size, "")); err != nil || w.Err() != nil {
			t.Fatal(err)
		}
		return total
	}
	if unique, repeated := charged("x"), charged("0"); repeated < unique+size {
		t.Errorf("%d bytes are charged without a duplicate, and %d with one", unique, repeated)
	}
}

func TestFormatStopsAtLimit(t *testing.T) {
	f, doc := Format{Indent: make([]byte, checkBytes)}, []byte("[1,2,3]")
	if text, err := f.Apply(&Work{Check: func(int, int) error { return ErrTooLong }}, doc); text != nil || err != ErrTooLong {
		t.Errorf("Apply = %d bytes, %v", len(text), err)
	}
	parts := 0
	f.layOut(doc, func([]byte, int) bool {
		parts++
		return false
	})
	if parts != 1 {
		t.Errorf("%d parts are laid out although the first is refused", parts)
	}
}
