package search

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/internal/jsondoc"
)

// modelDocument has the fields of a document in the form in which a model can test them.
type modelDocument struct {
	key   string
	words []string
	tag   string
	n     int
	x     float32
}

// randomQuery returns the text of a query, and a function that decides it.
func randomQuery(r *rand.Rand, depth int) (string, func(modelDocument) bool) {
	a, b, lo := fmt.Sprint("w", r.IntN(4)), fmt.Sprint("w", r.IntN(4)), r.IntN(10)
	switch kind := r.IntN(5 + min(depth, 1)*6); kind {
	case 0:
		return a, func(d modelDocument) bool { return slices.Contains(d.words, a) }
	case 1:
		return `"` + a + " " + b + `"`, func(d modelDocument) bool { return strings.Contains(strings.Join(d.words, " "), a+" "+b) }
	case 2:
		return "@g:{" + a + "|" + b + "}", func(d modelDocument) bool { return d.tag == a || d.tag == b }
	case 3:
		return fmt.Sprintf("@n:[(%d %d]", lo, lo+4), func(d modelDocument) bool { return lo < d.n && d.n <= lo+4 }
	case 4:
		slop, inOrder := lo%3, lo < 5
		return fmt.Sprintf("(%s w9)=>{$slop:%d;$inorder:%t}", a, slop, inOrder), func(d modelDocument) bool {
			for i := range d.words {
				for j := range d.words {
					if d.words[i] == a && d.words[j] == "w9" && max(i-j, j-i)-1 <= slop && (i < j || !inOrder) {
						return true
					}
				}
			}
			return false
		}
	case 5, 6:
		text, holds := randomQuery(r, depth-1)
		return "(-" + text + ")", func(d modelDocument) bool { return !holds(d) }
	default:
		left, first := randomQuery(r, depth-1)
		right, second := randomQuery(r, depth-1)
		if kind%2 == 0 {
			return "(" + left + " | " + right + ")", func(d modelDocument) bool { return first(d) || second(d) }
		}
		return "((" + left + ") (" + right + "))", func(d modelDocument) bool { return first(d) && second(d) }
	}
}

// TestAgainstModel compares random queries with a filter and a full sort.
func TestAgainstModel(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	x := newIndex(t, "SCHEMA t TEXT g TAG n NUMERIC v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2")
	var model []modelDocument
	documents := map[string][]string{}
	for i := range 60 {
		d := modelDocument{key: fmt.Sprintf("k%02d", i), tag: fmt.Sprint("w", r.IntN(4)), n: r.IntN(12), x: float32(r.IntN(20))}
		for range r.IntN(7) {
			d.words = append(d.words, "w"+string("012399"[r.IntN(6)]))
		}
		model = append(model, d)
		documents[d.key] = []string{"t", strings.Join(d.words, ", "), "g", d.tag, "n", fmt.Sprint(d.n), "v", blob(d.x, 0)}
	}
	for range 1000 {
		query, holds := randomQuery(r, 3)
		hits := slices.DeleteFunc(slices.Clone(model), func(d modelDocument) bool { return !holds(d) })
		if k := r.IntN(20); k < 10 {
			query += fmt.Sprintf("=>[KNN %d @v $v]", k)
			slices.SortStableFunc(hits, func(a, b modelDocument) int { return cmp.Compare((a.x-1)*(a.x-1), (b.x-1)*(b.x-1)) })
			hits = hits[:min(k, len(hits))]
		}
		slices.SortFunc(hits, func(a, b modelDocument) int { return cmp.Or(b.n-a.n, strings.Compare(a.key, b.key)) })
		offset, count := r.IntN(4), r.IntN(6)
		want := fmt.Sprintf("%d:", len(hits))
		for _, d := range hits[min(offset, len(hits)):min(offset+count, len(hits))] {
			want += " " + d.key
		}
		request := fmt.Sprintf("%s ; SORTBY n DESC LIMIT %d %d DIALECT %d", query, offset, count, 1+r.IntN(2))
		if got := searchText(x, documents, request); got != want {
			t.Fatalf("%s\n got %s\nwant %s", request, got, want)
		}
	}
}

func TestPatternsAgainstModels(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	random := func(alphabet string) (word []rune) {
		for range r.IntN(6) {
			word = append(word, []rune(alphabet)[r.IntN(len([]rune(alphabet)))])
		}
		return word
	}
	var distance func(a, b []rune) int
	distance = func(a, b []rune) int {
		switch {
		case len(a) == 0 || len(b) == 0:
			return len(a) + len(b)
		case a[0] == b[0]:
			return distance(a[1:], b[1:])
		}
		return 1 + min(distance(a[1:], b), distance(a, b[1:]), distance(a[1:], b[1:]))
	}
	for range 3000 {
		a, b, pattern, n := random("aäö"), random("aäö"), string(random("aä*?")), r.IntN(4)
		if got := withinDistance([]byte(string(a)), []byte(string(b)), n); got != (distance(a, b) <= n) {
			t.Fatalf("%s and %s within %d: %t", string(a), string(b), n, got)
		}
		model := regexp.MustCompile("^" + strings.NewReplacer("*", ".*", "?", ".").Replace(pattern) + "$")
		if got := matchWildcard([]byte(pattern), []byte(string(a))); got != model.MatchString(string(a)) {
			t.Fatalf("%s matches %s: %t", pattern, string(a), got)
		}
	}
}

func TestDecodeJSONVector(t *testing.T) {
	r, o := rand.New(rand.NewPCG(5, 6)), VectorOptions{Type: "FLOAT32"}
	for range 5000 {
		texts := []string{"-0.0", "0.0", "0", "1.5"}[r.IntN(4):][:1]
		for range 8 {
			f := float32(r.NormFloat64() * math.Pow(10, -float64(r.IntN(7))))
			between := (float64(f) + float64(math.Nextafter32(f, 1))) / 2 // where rounding changes
			text := strconv.FormatFloat([]float64{float64(f), between}[r.IntN(2)], "gfe"[r.IntN(3)], r.IntN(28)-1, 64)
			if r.IntN(20) == 0 && !strings.Contains(text, "e") {
				text += "e2"
			}
			texts = append(texts, text)
		}
		got, items := make([]float64, len(texts)), strings.Join(texts, ",")
		o.decodeJSON(got, []byte("["+items+"]"))
		for i, text := range texts {
			if want := float64(float32(jsondoc.Float([]byte(text)))); math.Float64bits(got[i]) != math.Float64bits(want) {
				t.Fatalf("%s is %v, want %v", text, got[i], want)
			}
		}
		texts[r.IntN(len(texts))] = []string{`"1"`, "[]", "{}", "true", "false", "null"}[r.IntN(6)]
		if other := strings.Join(texts, ","); !hasOnlyNumbers([]byte(items)) || hasOnlyNumbers([]byte(other)) {
			t.Fatalf("hasOnlyNumbers is wrong for %s or %s", items, other)
		}
	}
}

func TestVectorTypes(t *testing.T) {
	for componentType, encoded := range map[string]string{ // 1, -2 and 3
		"FLOAT32": blob(1, -2, 3), "FLOAT16": "\x00\x3c\x00\xc0\x00\x42", "BFLOAT16": "\x80\x3f\x00\xc0\x40\x40", "INT8": "\x01\xfe\x03",
		"FLOAT64": "\x00\x00\x00\x00\x00\x00\xf0\x3f\x00\x00\x00\x00\x00\x00\x00\xc0\x00\x00\x00\x00\x00\x00\x08\x40",
	} {
		for metric, want := range map[string]float64{"L2": 17, "IP": -3, "COSINE": 1 - 4/math.Sqrt(14*11)} {
			x := newIndex(t, "SCHEMA v VECTOR FLAT 6 DIM 3 TYPE "+componentType+" DISTANCE_METRIC "+metric)
			q, err := newQueryVector(x, 0, []byte(encoded))
			if err != nil {
				t.Fatal(err)
			}
			if got := q.distance([]float64{3, 1, 1}); math.Abs(got-want) > 1e-6 {
				t.Errorf("%s %s: %v, want %v", componentType, metric, got, want)
			}
		}
	}
	if got := halfFloat(1); got != 0x1p-24 || !math.IsInf(halfFloat(0xfc00), -1) {
		t.Errorf("the smallest FLOAT16 is %v, and minus infinity %v", got, halfFloat(0xfc00))
	}
}

func TestAppendLower(t *testing.T) {
	for c := range rune(0x200) {
		for _, text := range []string{strings.Repeat(string(c), 17), "Zebra @[`{" + string(c) + " AND MORE"} {
			if got, want := string(appendLower(nil, []byte(text))), strings.ToLower(text); got != want {
				t.Fatalf("%q becomes %q, want %q", text, got, want)
			}
		}
	}
}
